//! Reads `--initial-auth-file` (`docs/operate/users.md`). The server checks what the names refer to.
//!
//! A typing mistake can put a password anywhere, so errors give the line and never quote the file.

mod tree;

pub use tree::Text;

use std::path::Path;
use tree::Node;

/// The accounts that a new cluster begins with.
#[derive(Debug, Default)]
pub struct InitialAuth {
    /// The roles, by name.
    pub roles: Vec<(Text, Role)>,
    /// The users, by name.
    pub users: Vec<(Text, Account)>,
    /// The tenants, by name.
    pub tenants: Vec<(Text, Account)>,
}

/// What a role grants.
#[derive(Debug, Default)]
pub struct Role {
    /// The key prefixes that the role may read.
    pub read: Vec<Text>,
    /// The key prefixes that the role may write.
    pub write: Vec<Text>,
    /// The key prefixes that the role may read and write.
    pub readwrite: Vec<Text>,
    /// The names of the role's privileges.
    pub privileges: Vec<Text>,
}

/// A user or a tenant.
#[derive(Debug, Default)]
pub struct Account {
    /// `None` for an account without a password.
    pub password: Option<Text>,
    /// Only for users.
    pub roles: Vec<Text>,
    /// Only for tenants.
    pub quota_bytes: u64,
    /// A tenant's key prefix.
    pub prefix: Option<Text>,
}

impl InitialAuth {
    /// Password files are relative to this file.
    pub fn read(path: &str) -> Result<Self, String> {
        let dir = Path::new(path).parent().unwrap_or(Path::new(""));
        Self::parse(&crate::file::load(path)?, &|name| {
            crate::file::load_as(&dir.join(name), "the password file")
        })
    }

    /// Likely mistakes that do not make the file invalid.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        const WARNING: &str =
            "the password begins or ends with whitespace, which clients must send too";
        let passwords =
            self.users.iter().chain(&self.tenants).filter_map(|(_, it)| it.password.as_ref());
        passwords.filter(|it| it.text.trim() != it.text).map(|it| it.error(WARNING))
    }

    /// Parses the text of a file. `load` returns the content of a password file.
    pub fn parse(
        text: &str,
        load: &dyn Fn(&str) -> Result<String, String>,
    ) -> Result<Self, String> {
        if let Some((line, found)) = crate::yaml::false_space(text) {
            let code = u32::from(found);
            return Err(format!(
                "line {line}: replace the invisible character U+{code:04X} with a space, or delete it"
            ));
        }

        let mut auth = Self::default();
        for (section, entries) in
            tree::parse(text)?.into_map(&Text { text: String::new(), line: 1 })?
        {
            let entries = entries.into_map(&section).map(Vec::into_iter);
            let account =
                |is_tenant| move |(name, fields)| read_account(name, fields, is_tenant, load);
            match section.text.as_str() {
                "roles" => auth.roles = entries?.map(read_role).collect::<Result<_, _>>()?,
                "users" => auth.users = entries?.map(account(false)).collect::<Result<_, _>>()?,
                "tenants" => {
                    auth.tenants = entries?.map(account(true)).collect::<Result<_, _>>()?
                }
                _ => return Err(unknown(&section, "users, roles or tenants")),
            }
        }
        Ok(auth)
    }
}

fn unknown(key: &Text, known: &str) -> String {
    key.error(format_args!("unknown key: expected {known}, followed by a colon and a space"))
}

fn read_role((name, fields): (Text, Node)) -> Result<(Text, Role), String> {
    let mut role = Role::default();
    for (key, value) in fields.into_map(&name)? {
        let list = match key.text.as_str() {
            "read" => &mut role.read,
            "write" => &mut role.write,
            "readwrite" => &mut role.readwrite,
            "privileges" => &mut role.privileges,
            _ => return Err(unknown(&key, "read, write, readwrite or privileges")),
        };
        *list = value.into_list(&key)?;

        // The file applies only once, so a prefix that silently matches nothing would be hard to notice.
        if let Some(odd) = list
            .iter()
            .find(|it| it.text.ends_with('*') || it.text.contains(", ") || it.text.contains(",/"))
        {
            return Err(odd.error(
                "put a list in brackets, and do not end a prefix with `*`; for example, write \
                 [/a/, /b/]",
            ));
        }
    }
    Ok((name, role))
}

fn read_account(
    name: Text,
    fields: Node,
    is_tenant: bool,
    load: &dyn Fn(&str) -> Result<String, String>,
) -> Result<(Text, Account), String> {
    let mut account = Account::default();
    for (key, value) in fields.into_map(&name)? {
        match (key.text.as_str(), is_tenant) {
            ("password" | "password-file", _) if account.password.is_some() => {
                return Err(key.error("set either password or password-file, not both"));
            }
            ("password", _) => account.password = Some(value.into_text(&key)?),
            ("password-file", _) => {
                let text =
                    load(&value.into_text(&key)?.text).map_err(|reason| key.error(reason))?;
                account.password = Some(Text {
                    text: text.trim_end_matches(['\r', '\n']).to_owned(),
                    line: key.line,
                });
            }
            ("roles", false) => account.roles = value.into_list(&key)?,
            ("prefix", true) => account.prefix = Some(value.into_text(&key)?),
            ("quota", true) => {
                account.quota_bytes = drystone_go::read::size(&value.into_text(&key)?.text)
                    .map_err(|_| key.error("the quota must be a size, such as 200MiB"))?;
            }
            (_, false) => return Err(unknown(&key, "password, password-file or roles")),
            (_, true) => return Err(unknown(&key, "quota, prefix, password or password-file")),
        }
    }

    if is_tenant && account.quota_bytes == 0 {
        return Err(name.error("this tenant needs a quota, such as `quota: 200MiB`"));
    }
    Ok((name, account))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<InitialAuth, String> {
        InitialAuth::parse(text, &|_| Ok("from file \r\n".to_owned()))
    }

    #[test]
    fn passwords_stay_text() {
        let auth = parse(
            "---\r\nusers:\r\n  root: {password: 0123}\r\n  no: {password-file: x}\r\n  app:\r\n",
        )
        .unwrap();
        let found = Vec::from_iter(
            auth.users
                .iter()
                .map(|(name, it)| (&*name.text, it.password.as_ref().map(|it| &*it.text))),
        );
        assert_eq!(found, [("root", Some("0123")), ("no", Some("from file ")), ("app", None)]);
    }

    #[test]
    fn whitespace_around_a_password_is_reported() {
        let text = "users:\n  a: {password: x y}\n  b: {password-file: x}\n\
                    tenants:\n  c: {quota: 1MiB, password: ' x'}";
        let warnings = Vec::from_iter(parse(text).unwrap().warnings().map(|it| it[..7].to_owned()));
        assert_eq!(warnings, ["line 3:", "line 5:"]);
    }

    #[test]
    fn errors_name_the_line() {
        for (text, error) in [
            ("users:\n  root:\n    pasword: x", "line 3: unknown key: expected password"),
            ("users:\n  root:\n  root:", "line 3: this name is listed twice"),
            ("\nusers:\n- root", "line 2: this entry must contain"),
            ("users:\n  root:\n    password: #x", "line 3: the value must be a string"),
            ("users:\n  root:\n    password: !a b", "line 3: a value that starts with"),
            ("roles:\n  r:\n    read: /a/, /b/", "line 3: put a list in brackets"),
            ("tenants:\n  shop:", "line 2: this tenant needs a quota"),
            ("users:\n\u{a0} root:", "line 2: replace the invisible"),
            (&"[".repeat(200), "line 1: values are nested"),
        ] {
            let found = parse(text).unwrap_err();
            assert!(found.starts_with(error), "{found}");
        }
    }
}
