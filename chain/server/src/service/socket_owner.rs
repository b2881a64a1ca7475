//! Finds out which local user has opened a connection on loopback.

use std::io;
use std::net::SocketAddr;

const ROOT: u32 = 0;

/// Whether the client's end of a connection is known to belong to this process's user, or to root.
pub(crate) fn is_own_user(client: SocketAddr, server: SocketAddr) -> bool {
    match owner(client, server) {
        Ok(user) => user == ROOT || user == rustix::process::geteuid().as_raw(),
        Err(error) => {
            tracing::debug!(%client, %error, "cannot tell which user has connected");
            false
        }
    }
}

#[cfg(target_os = "linux")]
fn owner(client: SocketAddr, server: SocketAddr) -> io::Result<u32> {
    use netlink_packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
    use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
    use netlink_packet_sock_diag::{AF_INET, AF_INET6, IPPROTO_TCP, SockDiagMessage};
    use netlink_sys::Socket;

    const NETLINK_SOCK_DIAG: i32 = 4;
    const ANY_COOKIE: [u8; 8] = [0xff; 8];

    let (source_address, destination_address) = (client.ip().to_canonical(), server.ip().to_canonical());
    let mut request = NetlinkMessage::from(SockDiagMessage::InetRequest(InetRequest {
        family: if source_address.is_ipv4() { AF_INET } else { AF_INET6 },
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states: StateFlags::all(),
        socket_id: SocketId {
            source_address,
            source_port: client.port(),
            destination_address,
            destination_port: server.port(),
            interface_id: 0,
            cookie: ANY_COOKIE,
        },
    }));
    request.header.flags = NLM_F_REQUEST;
    request.finalize();
    let mut bytes = vec![0; request.buffer_len()];
    request.serialize(&mut bytes);

    // The kernel responds within the call that sends, so nothing waits.
    let socket = Socket::new(NETLINK_SOCK_DIAG)?;
    socket.send(&bytes, 0)?;
    let (response, _) = socket.recv_from_full()?;
    match NetlinkMessage::<SockDiagMessage>::deserialize(&response).map_err(io::Error::other)?.payload {
        // A closed socket has no inode, and is shown as root's. A listener is found if no connection matches.
        NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(found))
            if found.header.inode != 0 && found.header.socket_id.destination_port == server.port() =>
        {
            Ok(found.header.uid)
        }
        NetlinkPayload::Error(error) => Err(error.to_io()),
        _ => Err(io::ErrorKind::NotConnected.into()),
    }
}

#[cfg(not(target_os = "linux"))]
fn owner(_client: SocketAddr, _server: SocketAddr) -> io::Result<u32> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_an_open_connection_has_an_owner() {
        for listener in ["127.0.0.1:0", "[::1]:0"].map(TcpListener::bind).into_iter().flatten() {
            let server = listener.local_addr().unwrap();
            let connection = TcpStream::connect(server).unwrap();
            let (_accepted, client) = listener.accept().unwrap();
            assert_eq!(owner(client, server).unwrap(), rustix::process::geteuid().as_raw());

            drop(connection);
            assert!(!is_own_user(client, server), "a socket that was closed");
            assert!(!is_own_user(server, SocketAddr::new(server.ip(), 1)), "a listener");
        }
    }
}
