//! For a store that wraps another one.

/// The methods of [`Read`](crate::Read), which call those of `$inner`. None keeps its default, which would be slower or
/// would hide the summaries.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_reads {
    (|$this:ident| $inner:expr) => {
        $crate::forward_reads! { $this, $inner,
            fn get(table: $crate::Table, key: &[u8]) -> Option<$crate::bytes::Bytes>;
            fn get_many(table: $crate::Table, keys: &[$crate::bytes::Bytes])
                -> Vec<Option<$crate::bytes::Bytes>>;
            fn scan(table: $crate::Table, bounds: $crate::KeyBounds<'_>, visit: &mut $crate::Visit<'_>)
                -> ();
            fn scan_summaries(from: &[u8], visit: &mut $crate::Visit<'_>) -> ();
        }
    };
    ($this:ident, $inner:expr, $(fn $method:ident($($name:ident: $type:ty),*) -> $found:ty;)*) => {
        $(fn $method(&self, $($name: $type),*) -> Result<$found, $crate::BackendError> {
            let $this = self;
            $inner.$method($($name),*)
        })*
    };
}

/// The methods of [`Backend`](crate::Backend) that report how far `self.$inner` has come. They fit a wrapper that
/// holds no writes back.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_status {
    ($inner:ident) => {
        $crate::forward_status! { $inner,
            fn keeps_summaries() -> bool;
            fn is_purging() -> bool;
            fn applied() -> $crate::types::Applied;
            fn durable() -> $crate::types::Applied;
            fn size() -> $crate::Size;
        }
    };
    ($inner:ident, $(fn $method:ident() -> $status:ty;)*) => {
        $(fn $method(&self) -> $status {
            self.$inner.$method()
        })*
    };
}
