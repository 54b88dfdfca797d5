//! The backend's test suite, power cuts, damaged files and the store's own guarantees.

#[cfg(test)]
mod damage;
#[cfg(test)]
mod deltas;
#[cfg(test)]
mod files;
#[cfg(test)]
mod full;
#[cfg(test)]
mod kill;
#[cfg(test)]
mod parts;
#[cfg(test)]
mod promises;
#[cfg(test)]
mod purge;
#[cfg(test)]
mod replicated;
#[cfg(test)]
mod suite;
#[cfg(test)]
mod syncs;
