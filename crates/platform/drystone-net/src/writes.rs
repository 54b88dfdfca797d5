//! For a stream that wraps another one, and only looks at the outcome of its writes.

/// The outcome of a write.
pub type Written = std::task::Poll<std::io::Result<usize>>;

/// The method of `AsyncWrite` that was called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteStep {
    /// `poll_write` or `poll_write_vectored`.
    Write,
    /// `poll_flush`.
    Flush,
    /// `poll_shutdown`.
    Shutdown,
}

/// The methods of `AsyncWrite`, which call those of `self.$field`. Each outcome passes through
/// `$hook(&mut self, cx, step, outcome)`, where a flush or a shutdown counts as a write of zero bytes.
/// `$check(&self, cx)` may fail a call before it is made. The caller imports `io`, `Pin`, `Context` and `Poll`.
#[macro_export]
macro_rules! forward_writes {
    ($field:ident, $hook:expr $(, $check:expr)?) => {
        $crate::forward_writes!(@write poll_write, &[u8], $field, $hook $(, $check)?);
        $crate::forward_writes!(@write poll_write_vectored, &[std::io::IoSlice<'_>], $field, $hook $(, $check)?);
        $crate::forward_writes!(@end poll_flush, Flush, $field, $hook $(, $check)?);
        $crate::forward_writes!(@end poll_shutdown, Shutdown, $field, $hook $(, $check)?);

        fn is_write_vectored(&self) -> bool {
            self.$field.is_write_vectored()
        }
    };
    (@write $method:ident, $data:ty, $field:ident, $hook:expr $(, $check:expr)?) => {
        fn $method(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: $data) -> $crate::Written {
            $($check(&*self, cx)?;)?
            let outcome = Pin::new(&mut self.$field).$method(cx, data);
            $hook(&mut *self, cx, $crate::WriteStep::Write, outcome)
        }
    };
    (@end $method:ident, $step:ident, $field:ident, $hook:expr $(, $check:expr)?) => {
        fn $method(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            $($check(&*self, cx)?;)?
            let outcome = Pin::new(&mut self.$field).$method(cx).map_ok(|()| 0);
            $hook(&mut *self, cx, $crate::WriteStep::$step, outcome).map_ok(drop)
        }
    };
}
