use super::*;

fn addresses() -> Addresses {
    Addresses {
        members: (1..=3).map(|n| Ipv4Addr::new(10, 0, 0, n)).collect(),
        clients: Ipv4Addr::new(10, 0, 0, 9),
    }
}

/// The rules of both chains.
fn rules(host: usize, cuts: &[(usize, Cut)]) -> (Vec<String>, Vec<String>) {
    let text = ruleset(host, cuts, &addresses());
    let chain = |name: &str| {
        let after = text.split(&format!("chain {name} {{")).nth(1).unwrap();
        let lines = after.split('}').next().unwrap().lines().map(str::trim);
        lines
            .filter(|line| line.ends_with("drop") || line.ends_with("reset"))
            .map(str::to_owned)
            .collect()
    };
    (chain("in"), chain("out"))
}

#[test]
fn a_member_that_no_fault_names_drops_nothing() {
    assert_eq!(rules(2, &[(0, Cut::Isolated), (0, Cut::Between(1))]), (vec![], vec![]));
}

#[test]
fn one_way_cuts_drop_one_way() {
    let from = vec!["ip saddr 10.0.0.1 drop".to_owned(), "ip saddr 10.0.0.3 drop".to_owned()];
    let to = vec!["ip daddr 10.0.0.1 drop".to_owned(), "ip daddr 10.0.0.3 drop".to_owned()];
    assert_eq!(rules(1, &[(1, Cut::Inbound)]), (from.clone(), vec![]));
    assert_eq!(rules(1, &[(1, Cut::Outbound)]), (vec![], to.clone()));
    assert_eq!(rules(1, &[(1, Cut::Isolated)]), (from, to));
}

#[test]
fn rules_of_several_faults_add_up() {
    let (from, to) = rules(0, &[(0, Cut::Between(2)), (0, Cut::Lossy(30)), (0, Cut::Clients)]);
    assert_eq!(
        from,
        [
            "ip saddr 10.0.0.3 drop",
            "iif != lo numgen random mod 100 < 30 drop",
            "ip saddr 10.0.0.9 drop"
        ]
    );
    assert_eq!(to, ["ip daddr 10.0.0.3 drop", "ip daddr 10.0.0.9 drop"]);
}

#[test]
fn both_ends_refuse_and_only_the_receiver_drops_large_packets() {
    let cuts = [(0, Cut::Refused(1)), (0, Cut::LargePackets(2))];
    let reject = |n| format!("ip saddr 10.0.0.{n} tcp flags & rst == 0 reject with tcp reset");
    assert_eq!(rules(0, &cuts), (vec![reject(2)], vec![]));
    assert_eq!(rules(1, &cuts), (vec![reject(1)], vec![]));
    assert_eq!(rules(2, &cuts).0, ["ip saddr 10.0.0.1 meta length > 1000 drop"]);
}

#[test]
fn a_ruleset_replaces_the_one_before() {
    let text = ruleset(0, &[], &addresses());
    assert!(text.starts_with("table inet chaos\ndelete table inet chaos\ntable inet chaos {"));
}
