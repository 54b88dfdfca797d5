//! What a member decides about tenants by itself, as functions of state and time. The server and the simulator
//! propose the results.

mod grace;
mod holds;
mod space;
#[cfg(test)]
mod tests;

pub use grace::Grace;
pub use holds::Holds;
pub use space::{Fullness, Reclaim, growth_of_step, room_for_step};
