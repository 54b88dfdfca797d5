//! Restores, imports and moves of one tenant between two clusters, driven by the real procedures.
//!
//! Between any two requests of a command, time passes, clients write and renew, members crash, holds expire and old
//! requests arrive again. The command may die at any request, and is then run again.

mod clients;
mod ending;
mod site;

use crate::random::{Draw, Purpose, stream};
use crate::rule::{Broken, ensure, equal, failed};
use crate::world::World;
use crate::world::survey::Admin;
use clients::Clients;
use drystone_admin::restore::{Restore, prepare_rollback, switch};
use drystone_admin::source::Source;
use drystone_api::adminpb::Switch;
use drystone_api::drystonepb::{self as own, TenantName, tenancy_change::Change};
use drystone_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use drystone_api::transferpb::{Empty, Phase, Step, step::Action};
use drystone_backend::Backend;
use drystone_machine::tenancy;
use drystone_machine::tenancy::Tenancy as _;
use drystone_transfer::{Move, Snapshot, Transfer};
use futures::FutureExt as _;
use rand::RngExt;
use rand::rngs::StdRng;
use site::{Saved, SimulatedSite};
use std::cell::RefCell;
use std::sync::Arc;

const NAME: &str = "a";
const SHORT_HOLD: tenancy::Phase = tenancy::Phase::Held { seconds: 10 };
const COMMANDS: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Command {
    Move,
    Restore,
    Import,
    /// The tenant is frozen, exported and taken back.
    Export,
}

struct Script<'a> {
    clusters: [&'a mut World; 2],
    clients: Clients,
    /// What a restore or an import goes back to.
    saved: Saved,
    random: StdRng,
    /// Snapshots of the clusters, also from the middle of transfers.
    backups: Vec<(usize, Arc<dyn Backend>)>,
    /// The running command dies after so many requests. Without it there are no faults, so the command must succeed.
    requests_left: Option<u32>,
    /// Steps that may reach their cluster again.
    sent: Vec<(usize, Step)>,
    /// The latest restore or import that has created a key.
    creating: Option<u64>,
    broken: Option<Broken>,
}

pub(crate) fn run(clusters: [&mut World; 2]) -> Result<(), Broken> {
    let script = RefCell::new(Script::new(clusters)?);
    let mut home = 0;
    for _ in 0..COMMANDS {
        let (command, snapshot) = script.borrow_mut().prepare(home)?;
        let has_alarm = script.borrow_mut().random.percent(15);
        if has_alarm {
            script.borrow_mut().set_alarms(AlarmAction::Activate)?;
        }

        for has_faults in [true, true, false] {
            let requests = if matches!(command, Command::Move) { 45 } else { 15 };
            let lifetime = script.borrow_mut().random.random_range(0..requests);
            script.borrow_mut().requests_left = has_faults.then_some(lifetime);
            if !has_faults {
                script.borrow_mut().clusters.iter_mut().for_each(|it| it.calm());
            }
            let outcome =
                execute(&script, command, home, &snapshot).now_or_never().expect("nothing waits");
            script.borrow_mut().broken.take().map_or(Ok(()), Err)?;
            match outcome {
                Ok(()) => break,
                Err(error) if !has_faults => {
                    return Err(("a command finishes when it is run again", error.to_string()));
                }
                Err(_) => script.borrow_mut().abandon(home)?,
            }
        }

        let script = &mut *script.borrow_mut();
        if has_alarm {
            script.set_alarms(AlarmAction::Deactivate)?;
        }
        home = script.clients.home.destination;
        equal(
            "a finished command leaves the tenant online",
            &command,
            script.serving()?,
            Some(home),
        )?;
        script.restore_and_roll_back(home)?;
        script.adopt_lease_object(home);
    }

    let mut script = script.into_inner();
    script.pass_time()?;
    ending::new_tenant_gets_no_old_keys(script.on(1 - home)?)?;
    ending::return_to_etcd(script.on(home)?)
}

async fn execute(
    script: &RefCell<Script<'_>>,
    command: Command,
    home: usize,
    snapshot: &Snapshot<Saved>,
) -> drystone_transfer::Result<()> {
    let site = SimulatedSite { script, at: home };
    let version = || script.borrow().clusters[home].tenant(NAME).version;
    let change = |change: fn(TenantName) -> Change| {
        let change = change(TenantName { name: NAME.to_owned() });
        site.request(|script| script.on(home)?.change("root", change)?.map(drop).map_err(failed))
    };

    match command {
        Command::Move => Move { source: &site, target: &SimulatedSite { script, at: 1 - home } }
            .run()
            .await
            .map(drop),
        Command::Restore => {
            drystone_transfer::restore(&site, version(), snapshot, 0).await.map(drop)
        }
        Command::Import => drystone_transfer::import(&site, version(), snapshot, 0).await.map(drop),
        Command::Export => {
            change(Change::FreezeTenant)?;
            Transfer::new(&site).step_from(version(), Action::Fence(Empty {})).await?;
            Transfer::new(&site).step_from(version(), Action::Reclaim(0)).await?;
            change(Change::ResumeTenant)
        }
    }
}

impl<'a> Script<'a> {
    fn new(mut clusters: [&'a mut World; 2]) -> Result<Self, Broken> {
        clusters.iter_mut().try_for_each(|it| it.begin_script())?;
        let mut random = stream(clusters[0].seed, Purpose::Transfers);

        let id = random.random_range(1..1 << 63);
        let tenant = own::Tenant {
            name: NAME.to_owned(),
            prefix: "/t/".to_owned(),
            id,
            ..Default::default()
        };
        let settings = own::TenantSettings {
            tenant: Some(tenant),
            quota_bytes: random.pick(&[1_000, 100_000]),
        };
        let added = clusters[0].change("root", Change::AddTenant(settings))?;
        equal("a change that is possible succeeds", &NAME, added.map(drop), Ok(()))?;

        Ok(Self {
            clusters,
            clients: Clients::default(),
            saved: Saved::default(),
            random,
            backups: Vec::new(),
            requests_left: None,
            sent: Vec::new(),
            creating: None,
            broken: None,
        })
    }

    /// Takes a snapshot while the clients work, and chooses the next command.
    fn prepare(&mut self, home: usize) -> Result<(Command, Snapshot<Saved>), Broken> {
        self.pass_time()?;
        self.saved = Saved(self.pairs(home));
        let found = self.clusters[home].machine().describe(NAME, false);
        self.pass_time()?;

        let command = self.random.pick(&[
            Command::Move,
            Command::Move,
            Command::Restore,
            Command::Import,
            Command::Export,
        ]);
        self.clients.home.destination =
            if matches!(command, Command::Move) { 1 - home } else { home };
        Ok((
            command,
            Snapshot { keys: self.saved.clone(), leases: found.leases, revision: found.revision },
        ))
    }

    /// Raises or clears a NOSPACE alarm in both clusters.
    fn set_alarms(&mut self, action: AlarmAction) -> Result<(), Broken> {
        let alarm = AlarmType::Nospace.into();
        let request = AlarmRequest { action: action.into(), member_id: 1, alarm };
        for at in 0..2 {
            let command = drystone_machine::command::Command::Alarm(request);
            self.on(at)?.command("root", command)?.map_err(failed)?;
        }
        Ok(())
    }

    fn pass_time(&mut self) -> Result<(), Broken> {
        (0..10).try_for_each(|_| self.tick())
    }

    /// A cluster, once it has run for as long as the other one.
    fn on(&mut self, at: usize) -> Result<&mut World, Broken> {
        let now = self.clusters[1 - at].now;
        self.clusters[at].run_until(now, |_| false)?;
        Ok(self.clusters[at])
    }

    /// The command has died or hangs, perhaps for longer than its hold lasts.
    fn abandon(&mut self, home: usize) -> Result<(), Broken> {
        let is_held = |it: &World| it.machine().auth().tenants().any(|it| it.phase() == SHORT_HOLD);
        match self.random.percent(50) {
            true => self.on(home)?.wait_for("an abandoned hold ends", |it| !is_held(it)),
            false => Ok(()),
        }
    }

    /// An operator restores one of the clusters to a wrong point, and undoes that.
    fn restore_and_roll_back(&mut self, home: usize) -> Result<(), Broken> {
        let number = self.random.random_range(0..=2 * self.backups.len());
        let Some((at, store)) = self.backups.get(number).cloned() else { return Ok(()) };
        let source = &Source::open(store, "snapshot", |_| {}).map_err(failed)?;
        let mut request = Switch { keeps_users: self.random.percent(30), ..Switch::default() };

        for is_rollback in [false, true] {
            let id = self.random.random();
            let state = &self.clusters[at].machine().restores().clone();
            let ahead = self.clusters[at].revision() + 1_000_000;
            let admin = &Admin(RefCell::new(self.on(at)?));
            let command = async {
                match is_rollback {
                    false => drop(Restore { source, state }.stage(admin, id, 1_000, ahead).await?),
                    true => prepare_rollback(admin, id, request.kept_revision, 100, ahead).await?,
                }
                switch(admin, id, request).await
            };
            request.kept_revision =
                command.now_or_never().expect("nothing waits").map_err(failed)?.kept_revision;

            let is_at_home = self.serving()? == Some(home);
            ensure(is_at_home, "a restore does not change where a tenant is served", request)?;
        }
        Ok(())
    }

    fn tick(&mut self) -> Result<(), Broken> {
        let ms = self.random.random_range(0..500);
        self.on(0)?.pass(ms)?;
        self.on(1)?;
        if self.requests_left.is_some() {
            self.disturb()?;
        }
        self.act_as_clients()
    }

    fn disturb(&mut self) -> Result<(), Broken> {
        let at = self.random.random_range(0..2);
        match self.random.random_range(0..50) {
            0 => self.clusters[at].disturb(),
            1 | 10 => self.backups.push((at, self.clusters[at].copy_store()?)),
            11..20 if self.phase(at) == Phase::Held => self.clusters[at].disturb(),
            20..23 => self.abandon(at)?,
            2..7 if !self.sent.is_empty() => {
                let (at, step) =
                    self.sent.swap_remove(self.random.random_range(0..self.sent.len()));
                let _ = self.apply_step(at, step)?;
            }
            7..10 => self.write_as_root()?,
            _ => {}
        }
        Ok(())
    }
}
