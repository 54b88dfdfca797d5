//! Settings of authentication. They are here so that the configuration can be read without the
//! cryptography of `drystone-auth`, which exports them too.

mod algorithm;
mod token_spec;

pub use algorithm::{Algorithm, UnknownAlgorithm};
pub use token_spec::{JWT_TTL_DEFAULT, JwtSpec, TokenSpec, TokenSpecError};

/// The lowest cost of bcrypt, as a power of two.
pub const COST_MIN: u32 = 4;
/// The highest cost of bcrypt, as a power of two.
pub const COST_MAX: u32 = 31;
