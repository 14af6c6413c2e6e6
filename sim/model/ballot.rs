//! The terms of an election in the model.

/// The terms of the election that ends each change of a partition.
#[derive(Clone, Copy)]
pub(super) struct Ballot {
    /// Whether any replica may lead as a last resort. `None` if the topic's config decides.
    pub(super) is_unclean: Option<bool>,
    pub(super) prefers_first: bool,
    /// A broker that is about to become inactive.
    pub(super) leaving: Option<u32>,
    /// A replica that may have lost messages.
    pub(super) suspect: Option<u32>,
}

impl Ballot {
    pub(super) const USUAL: Self =
        Self { is_unclean: None, prefers_first: false, leaving: None, suspect: None };
    pub(super) const CLEAN: Self = Self { is_unclean: Some(false), ..Self::USUAL };

    pub(super) const fn suspecting(id: u32) -> Self {
        Self { suspect: Some(id), ..Self::USUAL }
    }
}
