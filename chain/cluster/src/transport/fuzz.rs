//! Fuzz checks for frames and hello messages.

use bytes::BytesMut;
use tensor_chain::encoding::{Decode, Encode};

use super::frame::{Binding, Frame};
use super::hello::Hello;

/// Returns whether the bytes are a hello or a sequence of whole frames with the binding 0.
pub(crate) fn decode(bytes: &[u8]) -> bool {
    if let Ok(hello) = Hello::from_bytes(bytes) {
        assert_eq!(hello.to_bytes(), bytes, "two encodings of one hello");
        return true;
    }
    let mut received = BytesMut::from(bytes);
    while let Ok(Some(frame)) = Frame::decode(&mut received, Binding::ZERO) {
        let mut encoded = BytesMut::new();
        frame.encode(Binding::ZERO, &mut encoded);
        assert_eq!(Frame::decode(&mut encoded, Binding::ZERO), Ok(Some(frame)));
    }
    !bytes.is_empty() && received.is_empty()
}
