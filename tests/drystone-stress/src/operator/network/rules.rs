//! The rules of each member's packet filter, from the active faults of the network.

use std::net::Ipv4Addr;

/// A fault of one member's links. Members are named by their hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// No traffic between it and all others.
    Isolated,
    /// No traffic from the others to it.
    Inbound,
    /// No traffic from it to the others.
    Outbound,
    /// No traffic between it and this member.
    Between(usize),
    /// It and this member answer each other's packets with TCP resets.
    Refused(usize),
    /// Its large packets to this member are dropped, as on a path with a wrong MTU.
    LargePackets(usize),
    /// This percentage of the packets to it is dropped, from every sender.
    Lossy(u32),
    /// No traffic between it and the clients.
    Clients,
}

impl Cut {
    /// Whether it keeps its member from exchanging full-size messages reliably with another.
    pub(crate) fn affects(self, other: usize) -> bool {
        match self {
            Cut::Between(peer) | Cut::Refused(peer) | Cut::LargePackets(peer) => peer == other,
            cut => cut != Cut::Clients,
        }
    }
}

/// Addresses in the cluster's network.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    /// Each member's, by host.
    pub(crate) members: Vec<Ipv4Addr>,
    /// The clients'.
    pub(crate) clients: Ipv4Addr,
}

/// The name of the table that holds our rules.
const TABLE: &str = "inet chaos";
/// Heartbeats and votes are smaller than this, and the workload's writes are larger.
const SMALL_PACKET_BYTES: usize = 1_000;

/// The whole ruleset of one member, for `nft -f -`: it replaces the one before at once.
pub(crate) fn ruleset(host: usize, cuts: &[(usize, Cut)], addresses: &Addresses) -> String {
    let mut others = addresses.members.clone();
    others.remove(host);
    let clients = std::slice::from_ref(&addresses.clients);

    let mut input = String::new();
    let mut output = String::new();
    for (member, cut) in cuts.iter().copied() {
        let (sources, destinations): (&[Ipv4Addr], &[Ipv4Addr]) = match cut {
            Cut::Isolated if member == host => (&others, &others),
            Cut::Inbound if member == host => (&others, &[]),
            Cut::Outbound if member == host => (&[], &others),
            Cut::Clients if member == host => (clients, clients),
            Cut::Between(other) if member == host => {
                let other = &addresses.members[other..=other];
                (other, other)
            }
            Cut::Refused(other) if host == member || host == other => {
                let peer = addresses.members[if host == member { other } else { member }];
                // The peer's own resets must arrive.
                input +=
                    &format!("    ip saddr {peer} tcp flags & rst == 0 reject with tcp reset\n");
                continue;
            }
            // At the receiver, because a sender's TCP is told about packets that its own host drops.
            Cut::LargePackets(to) if to == host => {
                let from = addresses.members[member];
                input += &format!("    ip saddr {from} meta length > {SMALL_PACKET_BYTES} drop\n");
                continue;
            }
            Cut::Lossy(percent) if member == host => {
                input += &format!("    iif != lo numgen random mod 100 < {percent} drop\n");
                continue;
            }
            _ => continue,
        };
        input.extend(sources.iter().map(|address| format!("    ip saddr {address} drop\n")));
        output.extend(destinations.iter().map(|address| format!("    ip daddr {address} drop\n")));
    }

    // Adding the table first lets the deletion succeed if it did not exist yet.
    format!(
        "table {TABLE}\ndelete table {TABLE}\ntable {TABLE} {{\n  chain in {{\n    \
         type filter hook input priority 0;\n{input}  }}\n  chain out {{\n    \
         type filter hook output priority 0;\n{output}  }}\n}}\n"
    )
}

#[cfg(test)]
mod tests;
