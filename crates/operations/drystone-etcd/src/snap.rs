//! The members in a `.snap` file: raft's configuration, and their records in the v2 store.

use crate::Error;
use drystone_api::{raftpb, snappb};
use drystone_machine::Membership;
use drystone_types::{Applied, ConfState, LogIndex, MemberId};
use prost::Message as _;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// The most keys of the v2 API that an error names.
const V2_KEYS_MAX: usize = 5;

/// The members at a snapshot of raft.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
    /// The cluster's version in the v2 store.
    pub version: Option<String>,
    /// Whether clients have keys in the v2 store. Empty folders do not count.
    pub has_v2_keys: bool,
    /// The first of those keys.
    v2_keys: Vec<String>,
}

impl SnapshotMembers {
    /// Reads the data of a snapshot of raft, which is a v2 store or empty.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(index: LogIndex, conf_state: ConfState, data: &[u8]) -> Result<Self, String> {
        let mut members = Self { index, conf_state, ..Self::default() };
        if data.is_empty() {
            return Ok(members);
        }
        let V2Store { root } = serde_json::from_slice(data).map_err(|e| e.to_string())?;
        for (id, node) in root.by_member("members")? {
            // `raftAttributes` and `attributes` each have some fields of the record.
            let mut record = Map::from_iter([("id".to_owned(), id.0.into())]);
            for (_, part) in node.children() {
                let fields = serde_json::from_str::<Map<String, Value>>(&part.value);
                record.extend(fields.map_err(|error| format!("member {id}: {error}"))?);
            }
            members.records.insert(id, Value::Object(record).to_string());
        }
        members.removed =
            root.by_member("removed_members")?.into_iter().map(|(id, _)| id).collect();
        members.version = root.at(&["0", "version"]).map(|node| node.value.clone());
        if let Some(of_clients) = root.at(&["1"]) {
            of_clients.find_keys("", &mut members.v2_keys);
        }
        members.has_v2_keys = !members.v2_keys.is_empty();
        Ok(members)
    }

    /// Checks that clients have no keys in the v2 store.
    ///
    /// # Errors
    /// [`Error::V2Keys`], which names some.
    pub fn refuse_v2_keys(&self) -> Result<(), Error> {
        if !self.has_v2_keys {
            return Ok(());
        }
        let more = if self.v2_keys.len() == V2_KEYS_MAX { " and perhaps more" } else { "" };
        Err(Error::V2Keys { found: self.v2_keys.join(", ") + more })
    }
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

    fn at(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |node, name| node.children.as_ref()?.get(*name))
    }

    /// Adds the quoted paths of the first keys below this folder. The parser of JSON limits the depth.
    fn find_keys(&self, path: &str, found: &mut Vec<String>) {
        for (name, child) in self.children() {
            if found.len() == V2_KEYS_MAX {
                return;
            }
            let path = format!("{path}/{name}");
            if child.children.is_some() {
                child.find_keys(&path, found);
            } else {
                found.push(format!("{path:?}"));
            }
        }
    }

    fn folder(&mut self, path: &[&str]) -> &mut BTreeMap<String, Self> {
        path.iter().fold(self.children.get_or_insert_default(), |folder, name| {
            folder.entry((*name).to_owned()).or_default().children.get_or_insert_default()
        })
    }

    fn set(&mut self, folder: &[&str], name: &str, value: &impl ToString) {
        self.folder(folder)
            .insert(name.to_owned(), Self { value: value.to_string(), children: None });
    }

    fn to_json(&self, path: &str) -> Value {
        let child = |(name, child): (&String, &Self)| {
            (name.clone(), child.to_json(&format!("{}/{name}", path.trim_end_matches('/'))))
        };
        let children =
            self.children.as_ref().map(|all| all.iter().map(child).collect::<Map<_, _>>());
        json!({"Path": path, "Value": self.value, "Children": children})
    }

    /// The nodes in a folder of the cluster's own keys, which are named by member ids.
    fn by_member(&self, folder: &str) -> Result<Vec<(MemberId, &Self)>, String> {
        let folder = self.at(&["0", folder]);
        let nodes = folder.into_iter().flat_map(Self::children).map(|(name, node)| {
            let id = u64::from_str_radix(name, 16)
                .map_err(|_| format!("{name:?} is not a valid member ID"))?;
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
    let path = dir.join(name(at));
    let found = match (fs::read(&path), logged) {
        (Ok(bytes), _) => decode(&bytes, at.index),
        (Err(error), _) if error.kind() != io::ErrorKind::NotFound => {
            return Err(Error::io(&path)(error));
        }
        (Err(_), Some(logged)) => SnapshotMembers::read(at.index, conf_state(logged), &[]),
        (Err(_), None) => Err("the file does not exist".to_owned()),
    };
    found.map_err(|reason| Error::Members { path, reason })
}

fn name(at: Applied) -> String {
    format!("{:016x}-{:016x}.snap", at.term.0, at.index.0)
}

fn conf_state(conf: &raftpb::ConfState) -> ConfState {
    let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect();
    ConfState { voters: ids(&conf.voters), learners: ids(&conf.learners) }
}

pub(crate) fn conf_message(conf: &ConfState) -> raftpb::ConfState {
    let ids = |ids: &[MemberId]| ids.iter().map(|id| id.0).collect();
    raftpb::ConfState {
        voters: ids(&conf.voters),
        learners: ids(&conf.learners),
        ..Default::default()
    }
}

fn decode(bytes: &[u8], index: LogIndex) -> Result<SnapshotMembers, String> {
    let file = snappb::Snapshot::decode(bytes).map_err(|error| error.to_string())?;
    if crc32c::crc32c(&file.data) != file.crc {
        return Err("checksum mismatch".to_owned());
    }
    let snapshot = raftpb::Snapshot::decode(&*file.data).map_err(|error| error.to_string())?;
    let metadata = snapshot.metadata.filter(|metadata| metadata.index == index.0);
    let conf = metadata.and_then(|metadata| metadata.conf_state);
    let conf = conf.ok_or("the file is not a snapshot at the expected index")?;
    SnapshotMembers::read(index, conf_state(&conf), &snapshot.data)
}

/// The data of a snapshot of raft. etcd 3.5 takes members and version from it, and 3.6 panics without.
#[must_use]
pub fn v2_store(membership: &Membership) -> Vec<u8> {
    let mut root = Node::default();
    root.folder(&["1"]);
    for member in membership.members() {
        let folder = ["0", "members", &member.member_id().to_string()];
        let raft = json!({"peerURLs": member.peer_urls, "isLearner": member.is_learner});
        root.set(&folder, "raftAttributes", &raft);
        root.set(
            &folder,
            "attributes",
            &json!({"name": member.name, "clientURLs": member.client_urls}),
        );
    }
    for id in membership.removed() {
        root.set(&["0", "removed_members"], &id.to_string(), &"");
    }
    if let Some(version) = membership.version() {
        root.set(&["0"], "version", &version);
    }
    // etcd decodes this into a store that has all other fields already.
    json!({"Root": root.to_json("/")}).to_string().into_bytes()
}

/// The name and the content of the `.snap` file for a store that ends `at` an entry.
#[must_use]
pub fn snap_file(at: Applied, membership: &Membership) -> (String, Vec<u8>) {
    let conf_state = Some(conf_message(&membership.conf_state()));
    let metadata =
        Some(raftpb::SnapshotMetadata { conf_state, index: at.index.0, term: at.term.0 });
    let data = raftpb::Snapshot { data: v2_store(membership).into(), metadata }.encode_to_vec();
    (name(at), snappb::Snapshot { crc: crc32c::crc32c(&data), data: data.into() }.encode_to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(root: &Node) -> SnapshotMembers {
        let data = json!({"Root": root.to_json("/")}).to_string();
        SnapshotMembers::read(LogIndex(1), ConfState::default(), data.as_bytes()).unwrap()
    }

    #[test]
    fn keys_of_the_v2_api_are_named_and_empty_folders_are_none() {
        let mut root = Node::default();
        root.set(&["0"], "version", &"3.5.0");
        root.folder(&["1", "network", "subnets"]);
        assert!(!read(&root).has_v2_keys);
        read(&root).refuse_v2_keys().unwrap();

        root.set(&["1", "network", "subnets"], "a", &"");
        let error = read(&root).refuse_v2_keys().unwrap_err().to_string();
        assert!(error.contains(r#"support: "/network/subnets/a". Start"#), "{error}");

        (0..100).for_each(|number| root.set(&["1"], &number.to_string(), &"value"));
        let error = read(&root).refuse_v2_keys().unwrap_err().to_string();
        assert!(error.contains(r#""/0", "/1", "/10", "/11", "/12" and perhaps more"#), "{error}");
    }
}
