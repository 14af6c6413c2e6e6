//! The state to which entries are applied, and which readers see.
//!
//! A [brief](Machine::is_brief) command changes the published state in place, under the lock of its
//! channel. The state is cloned only if a reader holds it. Any other command is applied to a clone,
//! the *draft*, which replaces the published state at the end of the batch. So readers never wait
//! long, and never see a part of a command.

use std::sync::Arc;

use tokio::sync::watch;
use yakt_base::codec::DecodeError;
use yakt_base::machine::command::Instruction;
use yakt_base::machine::{Applied, Applying, Machine, Progress, Proposal, Versions};

use super::AppliedState;
use crate::env::rt;
use crate::raft::types::EntryId;

/// A value with one writer and many readers.
pub(super) struct Working<T> {
    published: watch::Sender<Arc<T>>,
    draft: Option<T>,
}

impl<T: Clone> Working<T> {
    pub(super) fn new(value: T) -> (Self, watch::Receiver<Arc<T>>) {
        let (published, readers) = watch::channel(Arc::new(value));
        (Self { published, draft: None }, readers)
    }

    /// Reads the latest value, published or not.
    pub(super) fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        match &self.draft {
            Some(draft) => read(draft),
            None => read(&self.published.borrow()),
        }
    }

    /// The value that readers see.
    pub(super) fn published(&self) -> Arc<T> {
        Arc::clone(&self.published.borrow())
    }

    /// Makes a brief change. Readers may see it immediately, but are not woken.
    pub(super) fn change<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> R {
        if let Some(draft) = &mut self.draft {
            return change(draft);
        }
        let mut result = None;
        self.published.send_if_modified(|value| {
            result = Some(change(Arc::make_mut(value)));
            false
        });
        result.expect("the channel calls the closure")
    }

    /// The value, for changes that readers must not see before [`publish`](Self::publish).
    pub(super) fn draft(&mut self) -> &mut T {
        self.draft.get_or_insert_with(|| T::clone(&self.published.borrow()))
    }

    /// Makes `value` the draft.
    pub(super) fn replace(&mut self, value: T) {
        self.draft = Some(value);
    }

    /// Shows all changes to the readers, and wakes them.
    pub(super) fn publish(&mut self) {
        match self.draft.take() {
            Some(draft) => drop(self.published.send_replace(Arc::new(draft))),
            None => self.published.send_modify(|_| {}),
        }
    }
}

impl<I: Clone, M: Machine> Working<AppliedState<I, M>> {
    /// Applies the entry `id`, which contains `proposal`. After an error, nothing has changed.
    pub(super) async fn apply(
        &mut self,
        id: EntryId,
        proposal: &Proposal,
        supported: Versions,
    ) -> Result<Applied, DecodeError> {
        let instruction = Instruction::<M>::of(proposal)?;
        self.read(|current| current.state.check_version(&instruction, supported))?;
        let is_brief = self.read(|current| instruction.is_brief(&current.state));
        if !is_brief {
            self.draft();
        }
        let mut applying = self.change(|current| {
            current.note_entry(id);
            // After a panic, a reader on another thread finds this mark.
            current.is_halted = true;
            let applying = current.state.start(proposal, instruction, |machine, now, command| {
                if is_brief {
                    Progress::Done(machine.apply(now, command))
                } else {
                    machine.begin(now, command)
                }
            });
            current.is_halted = false;
            applying
        });
        loop {
            match applying {
                Applying::Done(applied) => return Ok(applied),
                Applying::More(unfinished) => {
                    rt::yield_now().await;
                    applying = self.draft().state.resume(unfinished);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_cloned_only_for_a_reader_or_a_draft() {
        let (mut working, readers) = Working::new(vec![1]);
        let place = Arc::as_ptr(&readers.borrow());
        working.change(|list| list.push(2));
        assert_eq!(Arc::as_ptr(&readers.borrow()), place);

        let held = Arc::clone(&readers.borrow());
        working.change(|list| list.push(3));
        working.draft().push(4);
        working.change(|list| list.push(5));
        assert_eq!((&held[..], &readers.borrow()[..]), (&[1, 2][..], &[1, 2, 3][..]));
        assert!(!readers.has_changed().unwrap());
        working.publish();
        assert!(readers.has_changed().unwrap());
        assert_eq!(readers.borrow()[..], [1, 2, 3, 4, 5]);
    }
}
