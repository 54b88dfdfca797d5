//! The client behind a forwarded call, for the audit log and the access log. It never grants a permission.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::{HeaderMap, HeaderValue};
use std::net::SocketAddr;
use std::sync::Arc;

/// Has the client's address, its name in Base64 and its proxy's address, separated by commas. Each may be empty.
pub const HEADER: &str = "drystone-client";

/// Where a call comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The client's address; `None` for Unix sockets.
    pub address: Option<SocketAddr>,
    /// The common name in the client's verified certificate.
    pub common_name: Option<Arc<str>>,
    /// The address of the proxy that has reported the other two.
    pub proxy: Option<SocketAddr>,
}

impl Origin {
    /// The value of the header in which a proxy names this client.
    pub fn to_header(&self) -> HeaderValue {
        let [address, proxy] =
            [self.address, self.proxy].map(|it| it.map(|it| it.to_string()).unwrap_or_default());
        let name = BASE64_STANDARD.encode(self.common_name.as_deref().unwrap_or_default());
        format!("{address},{name},{proxy}").parse().expect("addresses and Base64 are ASCII")
    }

    /// `None` if the header is missing or invalid. The caller must have a reason to trust its sender.
    pub fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let mut parts = headers.get(HEADER)?.to_str().ok()?.split(',');
        let address = parts.next()?.parse().ok();
        let name = String::from_utf8(BASE64_STANDARD.decode(parts.next()?).ok()?).ok()?;
        Some(Self { address, common_name: Some(name.into()), proxy: parts.next()?.parse().ok() })
    }
}

#[cfg(test)]
proptest::proptest! {
    #[test]
    fn any_name_is_read_back_and_no_header_panics(name: String, ip: std::net::IpAddr, junk in "[ -~]*") {
        let read = |value| Origin::from_headers(&HeaderMap::from_iter([(HEADER.parse().unwrap(), value)]));
        let origin = Origin { address: Some((ip, 7).into()), common_name: Some(name.into()), proxy: None };
        assert_eq!(read(origin.to_header()), Some(origin));
        assert!(read(junk.parse().unwrap()).is_none() || junk.contains(','));
    }
}
