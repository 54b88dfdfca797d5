//! The gateway in front of tonic services, tested over HTTP.

mod fakes;
mod streams;
mod unary;
