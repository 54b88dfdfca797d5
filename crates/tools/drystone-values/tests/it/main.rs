//! Tests of `decode`.

#![cfg(test)]

mod edits;
mod formats;
mod kubernetes;
mod robustness;
mod secrets;
mod support;
