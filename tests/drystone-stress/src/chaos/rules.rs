//! The rules of each member's packet filter, from the active faults of the network.

use std::fmt::Write as _;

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
    /// This percentage of the packets to a member is dropped, from every sender.
    Lossy(usize, u32),
    /// No traffic between a member and clients.
    Clients(usize),
}

/// Addresses in the cluster's network.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    /// Each member's, by host.
    pub(crate) members: Vec<String>,
    /// The clients'.
    pub(crate) clients: String,
}

/// The name of the table that holds our rules.
const TABLE: &str = "inet chaos";

/// The whole ruleset of one member, for `nft -f -`: it replaces the one before at once.
pub(crate) fn ruleset(host: usize, cuts: &[Cut], addresses: &Addresses) -> String {
    let mut filter = Filter { host, addresses, input: String::new(), output: String::new() };
    for cut in cuts {
        match *cut {
            Cut::Isolated(member) if member == host => {
                filter.drop_from_others();
                filter.drop_to_others();
            }
            Cut::Inbound(member) if member == host => filter.drop_from_others(),
            Cut::Outbound(member) if member == host => filter.drop_to_others(),
            Cut::Between(one, other) if one == host => {
                filter.drop_from(&addresses.members[other]);
                filter.drop_to(&addresses.members[other]);
            }
            Cut::Lossy(member, percent) if member == host => filter.lose(percent),
            Cut::Clients(member) if member == host => {
                filter.drop_from(&addresses.clients);
                filter.drop_to(&addresses.clients);
            }
            _ => {}
        }
    }
    filter.render()
}

struct Filter<'a> {
    host: usize,
    addresses: &'a Addresses,
    input: String,
    output: String,
}

impl Filter<'_> {
    fn drop_from(&mut self, address: &str) {
        let _ = writeln!(self.input, "    ip saddr {address} drop");
    }

    fn drop_to(&mut self, address: &str) {
        let _ = writeln!(self.output, "    ip daddr {address} drop");
    }

    fn drop_from_others(&mut self) {
        for address in self.others() {
            self.drop_from(&address);
        }
    }

    fn drop_to_others(&mut self) {
        for address in self.others() {
            self.drop_to(&address);
        }
    }

    fn others(&self) -> Vec<String> {
        let members = self.addresses.members.iter().enumerate();
        members.filter(|(n, _)| *n != self.host).map(|(_, address)| address.clone()).collect()
    }

    fn lose(&mut self, percent: u32) {
        let _ = writeln!(self.input, "    iif != lo numgen random mod 100 < {percent} drop");
    }

    fn render(&self) -> String {
        // Adding it first makes the deletion of a table that is not there yet succeed.
        format!(
            "table {TABLE}\ndelete table {TABLE}\ntable {TABLE} {{\n  chain in {{\n    \
             type filter hook input priority 0;\n{}  }}\n  chain out {{\n    \
             type filter hook output priority 0;\n{}  }}\n}}\n",
            self.input, self.output
        )
    }
}

#[cfg(test)]
mod tests;
