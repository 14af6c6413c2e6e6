//! All brokers get each offset of the metadata with the same epoch, and epochs never fall.

use std::collections::BTreeMap;

/// The epoch of each offset that a broker has seen, in a batch or in the id of a snapshot.
#[derive(Debug, Default)]
pub(in crate::kafka) struct Epochs(BTreeMap<i64, i32>);

impl Epochs {
    pub(in crate::kafka) fn saw(&mut self, offset: i64, epoch: i32) -> Result<(), String> {
        let higher = self.0.range(..=offset).next_back().filter(|(_, known)| **known > epoch);
        let lower = self.0.range(offset..).next().filter(|(_, known)| **known < epoch);
        if let Some((other, known)) = higher.or(lower) {
            return Err(format!("offset {offset} has the epoch {epoch}, but {other} had {known}"));
        }
        self.0.insert(offset, epoch);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_epoch_of_an_offset_and_a_falling_epoch_are_caught() {
        let mut epochs = Epochs::default();
        for (offset, epoch) in [(10, 2), (20, 4), (10, 2), (15, 4)] {
            assert_eq!(epochs.saw(offset, epoch), Ok(()));
        }
        for (offset, epoch) in [(10, 3), (15, 3), (21, 3), (9, 3)] {
            assert!(epochs.saw(offset, epoch).is_err(), "{offset}");
        }
    }
}
