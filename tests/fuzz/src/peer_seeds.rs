//! Valid peer traffic. The encoders are private, so the bytes are written out; a test of `tensor-cluster` checks them.

/// Frames, a hello and Raft messages. `entry` is an encoded chain entry of less than 16 KiB.
pub fn all(entry: &[u8]) -> Vec<Vec<u8>> {
    let node = [7; 32];
    // Term 1, the node as an option, and the flag "committed".
    let vote = [&[1, 1][..], &node, &[1]].concat();
    let len = [entry.len() as u8 | 0x80, (entry.len() >> 7) as u8];
    // One set of one voter, then the addresses of one node.
    let membership = [&[1, 1][..], &node, &[1], &node, b"\x03a:1\x03a:2"].concat();
    // After log id (1, 4): a blank entry, a chain entry and a membership. Then the commit index.
    let append = [
        &[0][..],
        &vote,
        &[1, 1, 4, 3],
        &[1, 5, 0],
        &[1, 6, 1],
        &len,
        entry,
        &[1, 7, 2],
        &membership,
        &[1, 1, 4],
    ];
    let frames = [
        frame(0, 0, &[]),
        frame(1, 1, &[1]),
        frame(2, 1, b"message"),
        // Three bytes as one LZ4 literal.
        frame(3, 1, b"\x03\0\0\0\x30abc"),
        frame(6, 1, &[0, 1, 0, 0]),
        frame(4, 1, &[]),
        frame(5, 1, &[0]),
    ];
    vec![
        frames.concat(),
        [&node[..], &node, &node, &[0]].concat(), // hello
        append.concat(),
        [&[1][..], &vote, &[1, 1, 4, 0]].concat(), // vote request
        vec![7, 0, 0, 2, 1, 2],                    // snapshot chunk
        [&[8][..], &vote].concat(),                // install
        vec![1, 0, 1, 1, 4],                       // response to an append
        [&[10, 1, 4, 1][..], &node].concat(),      // members
    ]
}

fn frame(kind: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let body = [&[0; 8][..], &[kind], &stream.to_le_bytes(), payload].concat();
    [&(body.len() as u32).to_le_bytes()[..], &body].concat()
}
