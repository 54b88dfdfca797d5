//! The log on disks with faults, and the disks against their contract.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

mod bad_sector;
mod basics;
mod crash;
mod damage;
mod disks;
mod faults;
mod misreads;
mod reader;
mod salvage;
mod unsynced;
mod world;
