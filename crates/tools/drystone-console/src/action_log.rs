//! What visitors do, as JSON lines on the standard error. No line has a value or a password.

use drystone_inspect::{format_time, now_ms};
use serde_json::{Value, json};
use std::io::Write as _;
use std::net::SocketAddr;

/// Who makes a request.
#[derive(Clone, Debug)]
pub(crate) struct Visitor {
    /// By the login, the proxy or the certificate. `None` if only the secret has admitted the visitor.
    pub(crate) name: Option<String>,
    pub(crate) address: SocketAddr,
    /// What a proxy says of the browser's address.
    pub(crate) forwarded_for: Option<String>,
}

impl Visitor {
    /// `details` is an object.
    pub(crate) fn log(&self, action: &str, details: &Value) {
        let mut line = json!({ "time": format_time(now_ms()), "action": action, "user": self.name, "address": self.address.to_string() });
        if let Some(addresses) = &self.forwarded_for {
            line["forwarded_for"] = json!(addresses);
        }
        for (name, value) in details.as_object().into_iter().flatten() {
            line[name] = value.clone();
        }
        // The members' audit trail has the change also if this output is closed.
        drop(std::io::stderr().write_all(format!("{line}\n").as_bytes()));
    }
}
