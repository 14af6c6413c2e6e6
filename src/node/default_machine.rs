//! The machine of `Node<E>`. In release 0.1.0, a node could replicate only the metadata.
//!
//! Rust wants the default of a type parameter where the type is defined. So this file names a type
//! of an upper layer, although no code of a node uses that type.

#[cfg(feature = "metadata")]
pub(super) type DefaultMachine = crate::kraft::metadata::State;

/// Without the metadata, every node must name its machine. This one only fills the default.
#[cfg(not(feature = "metadata"))]
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct DefaultMachine;

#[cfg(not(feature = "metadata"))]
impl crate::machine::Machine for DefaultMachine {
    type Command = ();
    type Output = ();

    fn apply(&mut self, _: crate::machine::Timestamp, (): &()) {}
}
