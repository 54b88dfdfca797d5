//! Makes any number of pods and leases from those that a real kube-apiserver has stored.
//!
//! `objects.pb.gz` is written by `go run -C tests/drystone-cluster/go ./pods`. It has one pod of each
//! workload, and the places in it that differ between workloads, pods, nodes and updates. These are
//! overwritten with text of the same form and length, so that the result is still a valid object.

use std::io::Read as _;

use prost::Message;

use crate::keys::mix;

const FILE: &[u8] = include_bytes!("objects.pb.gz");

/// The pods of one workload.
const REPLICAS: u64 = 50;
/// So many workloads are created at the same time. It is a prime, so that the ordinals of a
/// workload's pods differ.
const WORKLOADS_AT_ONCE: u64 = 499;
/// A prime. Its multiples have different last digits in every base that is used here.
const STEP: u64 = (1 << 36) - 5;
/// Times are spread over 24 days.
const SECONDS_SPREAD: u64 = 1 << 21;
/// The characters of Kubernetes' generated names.
const SUFFIX: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
const VARIABLE_BYTES_MAX: usize = 64;

#[derive(Message)]
struct File {
    #[prost(message, repeated, tag = "1")]
    pods: Vec<Template>,
    #[prost(message, repeated, tag = "2")]
    leases: Vec<Template>,
}

#[derive(Message)]
struct Template {
    /// The key and then the value.
    #[prost(bytes = "vec", tag = "1")]
    text: Vec<u8>,
    #[prost(uint32, tag = "2")]
    key_len: u32,
    #[prost(message, repeated, tag = "3")]
    variables: Vec<Variable>,
}

/// A name, identifier or time, and the places in the text that have it.
#[derive(Message)]
struct Variable {
    #[prost(enumeration = "Scope", tag = "1")]
    scope: i32,
    #[prost(enumeration = "Form", tag = "2")]
    form: i32,
    #[prost(uint32, tag = "3")]
    len: u32,
    #[prost(uint32, repeated, tag = "4")]
    places: Vec<u32>,
}

/// What has its own value of a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
enum Scope {
    Workload = 0,
    Object = 1,
    Node = 2,
    Update = 3,
}

/// Suffixes, digits and octets are part of keys: they repeat only when all are used up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
enum Form {
    Hexadecimal = 0,
    Letters = 1,
    Suffix = 2,
    Digits = 3,
    /// The last three numbers of an IP address, each of three digits.
    Octets = 4,
    /// A part of a time, as protobuf encodes it.
    Varint = 5,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Pod { nodes: u64 },
    Lease,
}

/// All objects of one kind, by their indexes.
#[derive(Debug)]
pub(super) struct Objects {
    kind: Kind,
    templates: Vec<Template>,
    seed: u64,
    pub(super) is_encrypted: bool,
}

impl Objects {
    /// The pods and the leases.
    pub(super) fn load(seed: u64, nodes: u64) -> (Objects, Objects) {
        let mut bytes = Vec::new();
        flate2::read::GzDecoder::new(FILE).read_to_end(&mut bytes).expect("the file is built in");
        let file = File::decode(&bytes[..]).expect("the file is built in");
        let objects =
            |kind, templates| Objects { kind, templates, seed: mix(seed), is_encrypted: false };
        (objects(Kind::Pod { nodes }, file.pods), objects(Kind::Lease, file.leases))
    }

    /// The key, without a prefix.
    pub(super) fn key(&self, index: u64) -> Vec<u8> {
        let template = self.template(index);
        let mut key = template.text[..template.key_len as usize].to_vec();
        self.vary(template, index, 0, &mut key);
        key
    }

    /// The key and then the value of a version, with `spare` more capacity; and the key's length.
    pub(super) fn text(&self, index: u64, version: u64, spare: usize) -> (Vec<u8>, usize) {
        let template = self.template(index);
        let mut text = Vec::with_capacity(template.text.len() + spare);
        text.extend_from_slice(&template.text);
        self.vary(template, index, version, &mut text);
        if self.is_encrypted {
            let mut random = mix(index ^ self.seed).wrapping_add(version);
            for chunk in text[template.key_len as usize..].chunks_mut(8) {
                random = mix(random);
                chunk.copy_from_slice(&random.to_le_bytes()[..chunk.len()]);
            }
        }
        (text, template.key_len as usize)
    }

    fn template(&self, index: u64) -> &Template {
        let number = mix(workload_of(index)) % self.templates.len() as u64;
        &self.templates[usize::try_from(number).expect("it is below a length")]
    }

    /// Overwrites the variables in a copy of the template's text, or of its beginning.
    fn vary(&self, template: &Template, index: u64, version: u64, text: &mut [u8]) {
        for (number, variable) in (1..).zip(&template.variables) {
            let len = variable.len as usize;
            let first = variable.places[0] as usize;
            if first >= text.len() {
                continue;
            }
            let owner = match (variable.scope(), self.kind) {
                (Scope::Workload, _) => workload_of(index),
                (Scope::Node, Kind::Pod { nodes }) => mix(index ^ self.seed) % nodes,
                (Scope::Object | Scope::Node, _) => index,
                (Scope::Update, _) => mix(index).wrapping_add(version),
            };
            // A node has one address in all templates.
            let number = if variable.scope() == Scope::Node { 0 } else { number };
            let fresh = &mut [0; VARIABLE_BYTES_MAX][..len];
            fresh.copy_from_slice(&text[first..first + len]);
            self.generate(variable.form(), owner, number, fresh);
            for &place in &variable.places {
                let Some(old) = text.get_mut(place as usize..place as usize + len) else { break };
                if variable.form() == Form::Octets {
                    // A node's name has dashes where its address has dots.
                    fresh[3] = old[3];
                    fresh[7] = old[7];
                }
                old.copy_from_slice(fresh);
            }
        }
    }

    /// Replaces the text of the variable with this number by the one that `owner` has.
    fn generate(&self, form: Form, owner: u64, number: u64, text: &mut [u8]) {
        let salt = mix(self.seed ^ number);
        let random = mix(owner ^ salt);
        let mut unique = owner.wrapping_mul(STEP).wrapping_add(salt >> 2);
        match form {
            Form::Hexadecimal => scramble(text, random, b"0123456789abcdef"),
            Form::Letters => scramble(text, random, b"abcdefghiklmnoprstuvwy"),
            Form::Suffix => write_digits(text, unique, SUFFIX),
            Form::Digits => write_digits(text, unique, b"0123456789"),
            Form::Octets => {
                for octet in text.chunks_mut(4) {
                    write_digits(&mut octet[..3], 100 + unique % 156, b"0123456789");
                    unique /= 156;
                }
            }
            Form::Varint => {
                // The times of one owner stay within seconds of each other.
                let later = mix(owner ^ self.seed) % SECONDS_SPREAD + random % 4;
                let time = prost::encoding::decode_varint(&mut &*text).expect("it is built in");
                prost::encoding::encode_varint(time + later, &mut &mut *text);
            }
        }
    }
}

/// Neighbouring indexes belong to different workloads, as the writes of a busy cluster do.
fn workload_of(index: u64) -> u64 {
    index / (WORKLOADS_AT_ONCE * REPLICAS) * WORKLOADS_AT_ONCE + index % WORKLOADS_AT_ONCE
}

/// Replaces all but dashes by random characters.
fn scramble(text: &mut [u8], mut random: u64, alphabet: &[u8]) {
    for chunk in text.chunks_mut(8) {
        random = mix(random);
        for (byte, chance) in chunk.iter_mut().zip(random.to_le_bytes()) {
            if *byte != b'-' {
                *byte = alphabet[(usize::from(chance) * alphabet.len()) >> 8];
            }
        }
    }
}

/// Writes the last digits of a number.
fn write_digits(text: &mut [u8], mut number: u64, alphabet: &[u8]) {
    let base = alphabet.len() as u64;
    for byte in text.iter_mut().rev() {
        *byte = alphabet[usize::try_from(number % base).expect("it is below a length")];
        number /= base;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_common::field::{self, Value};
    use std::collections::BTreeSet;

    /// The field at the end of a path of field numbers.
    fn field_at<'a>(mut message: &'a [u8], path: &[u64]) -> &'a [u8] {
        let Some((wanted, rest)) = path.split_first() else { return message };
        loop {
            if let (number, Value::Bytes(inner)) = field::take(&mut message).unwrap()
                && number == *wanted
            {
                return field_at(inner, rest);
            }
        }
    }

    fn stored(objects: &Objects, index: u64, version: u64, path: &[u64]) -> Vec<u8> {
        let (text, key_len) = objects.text(index, version, 0);
        let envelope = text[key_len..].strip_prefix(b"k8s\0").unwrap();
        field_at(field_at(envelope, &[2]), path).to_vec()
    }

    #[test]
    fn there_are_twenty_workloads_of_a_real_size() {
        let (pods, _) = Objects::load(1, 10);
        assert!(pods.templates.len() >= 20);
        let bytes: usize = pods.templates.iter().map(|it| it.text.len()).sum();
        assert!((10_000..20_000).contains(&(bytes / pods.templates.len())));
    }

    #[test]
    fn encrypted_versions_have_only_their_key_and_size_in_common() {
        let (mut pods, _) = Objects::load(1, 10);
        let (plain, key_len) = pods.text(5, 1, 0);
        pods.is_encrypted = true;
        let [first, second] = [1, 2].map(|version| pods.text(5, version, 0).0);
        assert_eq!((first.len(), &first[..key_len]), (plain.len(), &plain[..key_len]));
        let equal = first.iter().zip(&second).skip(key_len).filter(|(a, b)| a == b).count();
        assert!(equal < first.len() / 100);
    }

    #[test]
    fn all_keys_differ() {
        let (pods, leases) = Objects::load(1, 10);
        for objects in [pods, leases] {
            let keys: BTreeSet<_> = (0..30_000).map(|index| objects.key(index)).collect();
            assert_eq!(keys.len(), 30_000);
        }
    }

    #[test]
    fn a_pod_has_the_name_of_its_key_and_runs_on_a_node_with_a_lease() {
        let (pods, leases) = Objects::load(7, 10);
        let nodes: BTreeSet<_> = (0..10).map(|index| stored(&leases, index, 1, &[1, 1])).collect();
        for index in 0..200 {
            let [name, namespace] = [1, 3].map(|field| stored(&pods, index, 3, &[1, field]));
            assert_eq!(pods.key(index), [&b"pods"[..], &namespace, &name].join(&b'/'));
            assert!(nodes.contains(&stored(&pods, index, 3, &[2, 10])));
        }
    }

    #[test]
    fn replicas_and_versions_differ_where_real_ones_do() {
        let (pods, _) = Objects::load(1, 5_000);
        let namespace = &[1, 3][..];
        let container_id = &[3, 8, 8][..];
        // The name, uid, time of creation, node, host's address and pod's address.
        let own: [&[u64]; 6] = [&[1, 1], &[1, 5], &[1, 8], &[2, 10], &[3, 5], &[3, 6]];
        for index in 0..100 {
            let replica = index + WORKLOADS_AT_ONCE;
            let first = |path| stored(&pods, index, 1, path);
            for path in own {
                assert_ne!(first(path), stored(&pods, replica, 1, path), "{path:?}");
                assert_eq!(first(path), stored(&pods, index, 2, path), "{path:?}");
            }
            assert_eq!(first(namespace), stored(&pods, replica, 1, namespace));
            assert_ne!(first(namespace), stored(&pods, index + 1, 1, namespace));
            assert_ne!(first(container_id), stored(&pods, index, 2, container_id));
        }
    }
}
