//! Tests of `decode`.

#![cfg(test)]

mod formats;
mod kubernetes;
mod robustness;
mod secrets;
mod support;
