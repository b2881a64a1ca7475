//! What `crdt` refuses before it sends a request.

use std::net::TcpListener;

use crate::workdir::Workdir;

#[test]
fn the_store_needs_an_endpoint_and_no_directory_is_created() {
    let dir = Workdir::new();
    dir.fails("crdt add visits 1", 2, "name one with --endpoint");
    dir.fails("crdt get visits --data-dir d", 2, "use --endpoint instead of --data-dir");
    assert_eq!(dir.names(), [""; 0]);
}

#[test]
fn invalid_arguments_are_refused_without_a_connection() {
    let (dir, listener) = (Workdir::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = listener.local_addr().unwrap();
    for (line, message) in [
        ("add k 1.5", "invalid digit"),
        ("add k 9223372036854775808", "too large"),
        ("add  1", "the key is empty"),
        ("nearest --key=", "the key is empty"),
        ("set k --json {", "not JSON"),
        ("get k --type set", "counter, register, log, pattern"),
        ("pattern k --vector [1,x]", "--vector"),
        ("pattern k --vector [1] --confidence NaN", "from 0 to 1"),
        ("pattern k --vector [1] --tolerance inf", "finite"),
        ("nearest", "--vector"),
        ("conflicts --keep v", "--resolve"),
        ("conflicts prefix --keep v", "cannot be used with"),
        ("checkpoint", "admin token"),
    ] {
        dir.fails(&format!("crdt {line} --endpoint http://{address}"), 2, message);
    }
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}
