//! Asks Linux for the account that owns a TCP socket.
//!
//! A socket that its process has closed has no inode, and may be reported as root's. It counts as
//! having no owner: otherwise anyone could pass for root by sending a request and closing at once.

use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

// The constants and layouts of sock_diag(7).
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;
const REQUEST_BYTES: u32 = 72;
/// The offsets of the fields of a reply.
const TYPE_AT: usize = 4;
const STATE_AT: usize = 17;
const UID_AT: usize = 80;
const INODE_AT: usize = 84;

/// Returns the owner of the socket at `local` that is connected to `remote`, or `None` if no
/// process has such a socket open.
pub(super) fn owner_of(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<u32>> {
    // Some kernels and sandboxes lack the netlink interface. The table takes milliseconds to read.
    by_netlink(local, remote).or_else(|_| by_table(local, remote))
}

/// Fails if the kernel has no answer, because it reports a missing socket and a missing feature
/// alike.
fn by_netlink(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<u32>> {
    let (family, protocol) = (AddressFamily::NETLINK, Some(netlink::SOCK_DIAG));
    let socket = net::socket_with(family, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol)?;
    net::send(&socket, &request(local, remote), SendFlags::empty())?;
    let mut reply = [0_u8; 512];
    // The kernel has answered by the time that `send` returns.
    let (length, _) = net::recv(&socket, &mut reply[..], RecvFlags::DONTWAIT)?;
    if length < INODE_AT + 4 || reply[TYPE_AT..][..2] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return Err(io::ErrorKind::NotFound.into());
    }
    let number = |at: usize| u32::from_ne_bytes(std::array::from_fn(|index| reply[at + index]));
    // Without a connected socket, the kernel reports one that listens on the port.
    Ok((reply[STATE_AT] != TCP_LISTEN && number(INODE_AT) != 0).then(|| number(UID_AT)))
}

fn request(local: SocketAddr, remote: SocketAddr) -> Vec<u8> {
    let family = if local.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let padded = |address: SocketAddr| {
        let mut bytes = octets(address.ip());
        bytes.resize(16, 0);
        bytes
    };
    let (sequence_and_port_id, any_state, any_interface, no_cookie) =
        ([0; 8], [0xff; 4], [0; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_port_id,
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &any_state,
        &local.port().to_be_bytes(),
        &remote.port().to_be_bytes(),
        &padded(local),
        &padded(remote),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

fn by_table(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<u32>> {
    let path = if local.is_ipv4() { "/proc/net/tcp" } else { "/proc/net/tcp6" };
    let wanted = [local, remote].map(table_address);
    Ok(std::fs::read_to_string(path)?.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, local, remote, _, _, _, _, uid, _, inode, ..] = fields[..] else { return None };
        (wanted == [local, remote] && inode != "0").then(|| uid.parse().ok())?
    }))
}

/// Formats an address as the table does: in words of this machine's byte order.
fn table_address(address: SocketAddr) -> String {
    let octets = octets(address.ip());
    let words = octets.as_chunks().0.iter().map(|it| format!("{:08X}", u32::from_ne_bytes(*it)));
    format!("{}:{:04X}", words.collect::<Vec<_>>().concat(), address.port())
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_socket_has_an_owner_until_it_is_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let (_accepted, peer) = listener.accept().unwrap();
        let own = Some(rustix::process::geteuid().as_raw());
        for find in [owner_of, by_table] {
            assert_eq!(find(peer, server).unwrap(), own);
        }
        drop(client);
        for find in [owner_of, by_table] {
            assert_eq!(find(peer, server).unwrap(), None);
        }
    }

    #[test]
    fn a_listener_does_not_stand_in_for_a_connected_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let unconnected = "127.0.0.1:1".parse().unwrap();
        assert_eq!(owner_of(listener.local_addr().unwrap(), unconnected).unwrap(), None);
    }
}
