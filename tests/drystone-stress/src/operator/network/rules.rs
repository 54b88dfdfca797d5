//! The rules of each member's packet filter, from the active faults of the network.

use std::net::Ipv4Addr;

/// One fault of the network. Members are named by their hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// No traffic between a member and all others.
    Isolated(usize),
    /// No traffic from the others to a member.
    Inbound(usize),
    /// No traffic from a member to the others.
    Outbound(usize),
    /// No traffic between two members.
    Between(usize, usize),
    /// Two members answer each other's packets with TCP resets.
    Refused(usize, usize),
    /// Large packets from the first member to the second are dropped, as on a path with a wrong MTU.
    LargePackets(usize, usize),
    /// This percentage of the packets to a member is dropped, from every sender.
    Lossy(usize, u32),
    /// No traffic between a member and clients.
    Clients(usize),
}

impl Cut {
    /// The first member that it names.
    pub(crate) fn member(self) -> usize {
        let (Cut::Isolated(n)
        | Cut::Inbound(n)
        | Cut::Outbound(n)
        | Cut::Between(n, _)
        | Cut::Refused(n, _)
        | Cut::LargePackets(n, _)
        | Cut::Lossy(n, _)
        | Cut::Clients(n)) = self;
        n
    }

    /// The same fault, with member `n` and its first member swapped.
    pub(crate) fn moved_to(self, n: usize) -> Cut {
        let peer = |peer| if peer == n { self.member() } else { peer };
        match self {
            Cut::Isolated(_) => Cut::Isolated(n),
            Cut::Inbound(_) => Cut::Inbound(n),
            Cut::Outbound(_) => Cut::Outbound(n),
            Cut::Between(_, other) => Cut::Between(n, peer(other)),
            Cut::Refused(_, other) => Cut::Refused(n, peer(other)),
            Cut::LargePackets(_, other) => Cut::LargePackets(n, peer(other)),
            Cut::Lossy(_, percent) => Cut::Lossy(n, percent),
            Cut::Clients(_) => Cut::Clients(n),
        }
    }

    /// The pairs of members that it keeps from exchanging full-size messages reliably.
    pub(crate) fn links(self, members: usize) -> Vec<(usize, usize)> {
        match self {
            Cut::Isolated(n) | Cut::Inbound(n) | Cut::Outbound(n) | Cut::Lossy(n, _) => {
                (0..members).filter(|other| *other != n).map(|other| (n, other)).collect()
            }
            Cut::Between(one, other) | Cut::Refused(one, other) | Cut::LargePackets(one, other) => {
                vec![(one, other)]
            }
            Cut::Clients(_) => Vec::new(),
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
pub(crate) fn ruleset(host: usize, cuts: &[Cut], addresses: &Addresses) -> String {
    let mut others = addresses.members.clone();
    others.remove(host);
    let clients = std::slice::from_ref(&addresses.clients);

    let mut input = String::new();
    let mut output = String::new();
    for cut in cuts {
        let (sources, destinations): (&[Ipv4Addr], &[Ipv4Addr]) = match *cut {
            Cut::Isolated(member) if member == host => (&others, &others),
            Cut::Inbound(member) if member == host => (&others, &[]),
            Cut::Outbound(member) if member == host => (&[], &others),
            Cut::Clients(member) if member == host => (clients, clients),
            Cut::Between(one, other) if one == host => {
                let other = &addresses.members[other..=other];
                (other, other)
            }
            Cut::Refused(one, other) if host == one || host == other => {
                let peer = addresses.members[if host == one { other } else { one }];
                // The peer's own resets must arrive.
                input +=
                    &format!("    ip saddr {peer} tcp flags & rst == 0 reject with tcp reset\n");
                continue;
            }
            // At the receiver, because a sender's TCP is told about packets that its own host drops.
            Cut::LargePackets(from, to) if to == host => {
                let from = addresses.members[from];
                input += &format!("    ip saddr {from} meta length > {SMALL_PACKET_BYTES} drop\n");
                continue;
            }
            Cut::Lossy(member, percent) if member == host => {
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
