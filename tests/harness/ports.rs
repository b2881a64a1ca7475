//! Reserves loopback ports for a test, even while nothing is listening on them.
//!
//! Tests run side by side. A port that is merely free, before a node starts or while it is down, can be assigned to
//! another test's node.

use std::cell::RefCell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

thread_local! {
    /// Each test has its own thread, so its ports are released when it ends.
    static RESERVED: RefCell<Vec<Socket>> = const { RefCell::new(Vec::new()) };
}

/// An address that refuses connections unless a server listens on it, and that Linux assigns to no other socket until
/// this thread ends. On other systems it is only free at the moment.
///
/// # Panics
/// If no port is left.
#[must_use]
#[allow(clippy::expect_used, reason = "a test that cannot go on has failed")]
pub fn reserve_address() -> String {
    reserve().expect("a loopback port").to_string()
}

fn reserve() -> io::Result<SocketAddr> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
    let address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
    // Only Linux lets a server with `SO_REUSEADDR` share the address of a socket that does not listen.
    if cfg!(target_os = "linux") {
        RESERVED.with_borrow_mut(|sockets| sockets.push(socket));
    }
    Ok(address)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::collections::BTreeSet;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_reserved_port_is_not_assigned_before_or_after_its_server_runs() {
        let reserved: BTreeSet<_> = (0..100).map(|_| reserve_address()).collect();
        for _ in 0..2 {
            // Linux draws from about 7,000 ports, so some 30 of these would collide with ports that are merely free.
            for _ in 0..2_000 {
                let assigned = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
                assert!(!reserved.contains(&assigned.to_string()), "{assigned} was assigned");
            }
            for address in &reserved {
                assert_eq!(TcpStream::connect(address).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
                let _server = TcpListener::bind(address).unwrap();
                TcpStream::connect(address).unwrap();
            }
        }
    }
}
