//! The members in a `.snap` file: raft's configuration, and their records in the v2 store.

use crate::Error;
use drystone_api::{raftpb, snappb};
use drystone_types::{Applied, ConfState, LogIndex, MemberId};
use prost::Message as _;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// The members at a snapshot of raft.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SnapshotMembers {
    /// The last entry in the snapshot; 0 if the log begins with the cluster.
    pub index: LogIndex,
    /// The voters and the learners.
    pub conf_state: ConfState,
    /// The members of the v2 store, as JSON in the form of the bucket `members`. Empty if only the
    /// log has the snapshot.
    pub records: BTreeMap<MemberId, String>,
    /// The removed members of the v2 store.
    pub removed: Vec<MemberId>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct V2Store {
    root: Node,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Node {
    value: String,
    children: Option<BTreeMap<String, Node>>,
}

impl Node {
    fn children(&self) -> impl Iterator<Item = (&String, &Self)> {
        self.children.iter().flatten()
    }

    /// The nodes in a folder of the cluster's own keys, which are named by member ids.
    fn by_member(&self, folder: &str) -> Result<Vec<(MemberId, &Self)>, String> {
        let path = ["0", folder];
        let folder = path.iter().try_fold(self, |node, name| node.children.as_ref()?.get(*name));
        let nodes = folder.into_iter().flat_map(Self::children).map(|(name, node)| {
            let id = u64::from_str_radix(name, 16).map_err(|_| format!("{name:?} is not an id"))?;
            Ok((MemberId(id), node))
        });
        nodes.collect()
    }
}

/// Reads the members at the snapshot `at` from the folder `dir`. `logged` is the configuration that
/// the log has for it, since etcd 3.5.
pub(crate) fn members(
    dir: &Path,
    at: Applied,
    logged: Option<&raftpb::ConfState>,
) -> Result<SnapshotMembers, Error> {
    if at.index.0 == 0 {
        return Ok(SnapshotMembers::default());
    }
    let path = dir.join(format!("{:016x}-{:016x}.snap", at.term.0, at.index.0));
    let found = match (fs::read(&path), logged) {
        (Ok(bytes), _) => decode(&bytes, at.index),
        (Err(error), _) if error.kind() != io::ErrorKind::NotFound => {
            return Err(Error::io(&path)(error));
        }
        (Err(_), Some(logged)) => Ok(without_records(at.index, logged)),
        (Err(_), None) => Err("it does not exist".to_owned()),
    };
    found.map_err(|reason| Error::Members { path, reason })
}

fn without_records(index: LogIndex, conf: &raftpb::ConfState) -> SnapshotMembers {
    let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect();
    let conf_state = ConfState { voters: ids(&conf.voters), learners: ids(&conf.learners) };
    SnapshotMembers { index, conf_state, ..SnapshotMembers::default() }
}

fn decode(bytes: &[u8], index: LogIndex) -> Result<SnapshotMembers, String> {
    let file = snappb::Snapshot::decode(bytes).map_err(|error| error.to_string())?;
    if crc32c::crc32c(&file.data) != file.crc {
        return Err("the checksum is wrong".to_owned());
    }
    let snapshot = raftpb::Snapshot::decode(&*file.data).map_err(|error| error.to_string())?;
    let metadata = snapshot.metadata.filter(|metadata| metadata.index == index.0);
    let conf = metadata.and_then(|metadata| metadata.conf_state);
    let mut members = without_records(index, &conf.ok_or("it is not the snapshot of that entry")?);
    if snapshot.data.is_empty() {
        return Ok(members);
    }
    let V2Store { root } = serde_json::from_slice(&snapshot.data).map_err(|e| e.to_string())?;
    for (id, node) in root.by_member("members")? {
        // `raftAttributes` and `attributes` each have some fields of the record.
        let mut record = Map::from_iter([("id".to_owned(), id.0.into())]);
        for (_, part) in node.children() {
            let fields = serde_json::from_str::<Map<String, Value>>(&part.value);
            record.extend(fields.map_err(|error| format!("member {id}: {error}"))?);
        }
        members.records.insert(id, Value::Object(record).to_string());
    }
    members.removed = root.by_member("removed_members")?.into_iter().map(|(id, _)| id).collect();
    Ok(members)
}
