//! [`program!`](crate::program!) finds the optional traits of a service.
//!
//! Generic code cannot ask whether a type has a trait. But the macro's code is not generic, and a
//! call prefers an inherent method whose bounds hold to the method of a trait.

use utoipa::ToSchema;
use yakt_cluster::app::{self, App, Events};

use super::program::Program;

/// The [`Program`] of a service, with everything that its traits imply. If the service implements
/// [`Events`], the program publishes them, and [`Program::openapi`] describes their type.
///
/// ```no_run
/// # use yakt_cli::yakt;
/// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// # struct Chat;
/// # impl yakt::machine::Machine for Chat {
/// #     type Command = ();
/// #     type Output = ();
/// #     fn apply(&mut self, _: yakt::machine::Timestamp, (): &()) {}
/// # }
/// # impl yakt::App for Chat {
/// #     type Query = ();
/// #     type Answer = ();
/// #     fn query(&self, (): &()) {}
/// # }
/// fn main() -> std::process::ExitCode {
///     yakt::program!(Chat).about("A chat").run()
/// }
/// ```
#[macro_export]
macro_rules! program {
    ($app:ty) => {{
        #[allow(unused_imports, reason = "a service may have every trait")]
        use $crate::traits::Plain as _;
        $crate::traits::Traits($crate::Program::<$app>::new()).find_events().find_schema().0
    }};
}

/// A program whose service is being asked for its traits.
#[derive(Debug)]
#[must_use]
pub struct Traits<A>(pub Program<A>);

impl<A: Events> Traits<A> {
    pub fn find_events(self) -> Self {
        Self(self.0.events())
    }
}

impl<A: Events<Event: ToSchema>> Traits<A> {
    /// Adds the type of the events to the description.
    pub fn find_schema(mut self) -> Self {
        self.0.describe = app::describe_events::<A>;
        self
    }
}

/// The methods for a service that lacks a trait.
pub trait Plain: Sized {
    /// Does nothing.
    #[must_use]
    fn find_events(self) -> Self {
        self
    }

    /// Does nothing.
    #[must_use]
    fn find_schema(self) -> Self {
        self
    }
}

impl<A: App> Plain for Traits<A> {}
