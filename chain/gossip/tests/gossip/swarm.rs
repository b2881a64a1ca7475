//! A hundred nodes in virtual time.
