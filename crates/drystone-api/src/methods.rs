//! Every gRPC method in `proto/`. Code that treats methods differently matches on [`Method`], so a new
//! method does not compile until it is handled.

/// Whether a method's requests and responses are streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Unary,
    ServerStream,
    BidiStream,
}

/// The type of a request, or of a message inside one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape(usize);

impl Shape {
    /// The fields whose size the client chooses, with their numbers.
    #[inline]
    pub fn fields(self) -> &'static [(u64, Field)] {
        SHAPES[self.0]
    }
}

/// The type of a field. The plural forms are repeated fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// A string or bytes.
    Text,
    Texts,
    Numbers,
    Message(Shape),
    Messages(Shape),
}

macro_rules! services {
    ($($service:ident = $full_name:literal { $($method:ident: $form:ident($request:literal),)* })*) => {
        $(
            #[derive(Clone, Copy, Debug, PartialEq, Eq)]
            pub enum $service { $($method),* }
        )*

        /// A method, by service.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Method { $($service($service)),* }

        impl Method {
            pub const ALL: &[Self] = &[$($(Self::$service($service::$method),)*)*];

            /// The method with exactly this HTTP path.
            pub fn of_path(path: &str) -> Option<Self> {
                match path {
                    $($(concat!("/", $full_name, "/", stringify!($method)) => Some(Self::$service($service::$method)),)*)*
                    _ => None,
                }
            }

            /// Such as `/etcdserverpb.KV/Put`.
            pub const fn path(self) -> &'static str {
                match self { $($(Self::$service($service::$method) => concat!("/", $full_name, "/", stringify!($method)),)*)* }
            }

            /// Such as `etcdserverpb.KV`.
            #[inline]
            pub fn service(self) -> &'static str {
                match self { $(Self::$service(_) => $full_name,)* }
            }

            /// Such as `Put`.
            #[inline]
            pub fn name(self) -> &'static str {
                match self { $($(Self::$service($service::$method) => stringify!($method),)*)* }
            }

            #[inline]
            pub fn form(self) -> Form {
                match self { $($(Self::$service($service::$method) => Form::$form,)*)* }
            }

            #[inline]
            pub fn request(self) -> Shape {
                match self { $($(Self::$service($service::$method) => Shape($request),)*)* }
            }

            #[inline]
            pub fn is_unary(self) -> bool {
                self.form() == Form::Unary
            }
        }
    };
}

include!("generated/methods.rs");

#[cfg(test)]
mod tests {
    use super::Method;

    #[test]
    fn a_method_is_found_only_by_its_exact_path() {
        for method in Method::ALL {
            let path = format!("/{}/{}", method.service(), method.name());
            assert_eq!((Method::of_path(&path), method.path()), (Some(*method), &*path));
            for other in [&path[1..], &format!("{path}/"), &format!("/{path}")] {
                assert_eq!(Method::of_path(other), None, "{other}");
            }
        }
    }
}
