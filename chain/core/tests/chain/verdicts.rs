//! Tests of verdicts through the public API.
