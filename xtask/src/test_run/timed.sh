#!/usr/bin/env bash
# nextest runs each test through this script, because it does not measure CPU time itself. The time includes the
# processes that the test has started and waited for. `times.rs` reads the result.
[ -n "$DRYSTONE_TEST_TIMES" ] || exec "$@"

TIMEFORMAT="%R %U %S $NEXTEST_BINARY_ID $NEXTEST_TEST_NAME"
{ time "$@" 2>&3 3>&-; } 3>&2 2>>"$DRYSTONE_TEST_TIMES"
