//! A seeded generator: Steele, Lea, Flood, "Fast splittable pseudorandom number generators".

#[derive(Clone, Debug)]
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn next(&mut self) -> u64 {
        drystone_common::splitmix::next(&mut self.0)
    }
}
