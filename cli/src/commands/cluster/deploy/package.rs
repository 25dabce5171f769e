//! Chooses the Debian package for the servers.

use std::path::{Path, PathBuf};

use super::checks::ServerState;
use super::error::DeployError;
use super::ssh::RemoteScript;

/// Installs the package on standard input, or the staged one.
pub const INSTALL: RemoteScript = RemoteScript {
    action: "install the package",
    text: include_str!("install.sh"),
};

/// A file named `meridian_VERSION_ARCHITECTURE.deb`.
#[derive(Debug)]
pub struct DebianPackage {
    /// The file.
    pub path: PathBuf,
    /// The version in the file's name.
    pub version: String,
    architecture: String,
    /// True if it also replaces other versions, because the user named it.
    is_explicit: bool,
}

impl DebianPackage {
    fn from_path(path: &Path, is_explicit: bool) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let name = name.strip_prefix("meridian_")?.strip_suffix(".deb")?;
        let (version, architecture) = name.split_once('_')?;

        path.is_file().then(|| Self {
            path: path.to_owned(),
            version: version.to_owned(),
            architecture: architecture.to_owned(),
            is_explicit,
        })
    }

    /// True if the package must be installed on the server.
    pub fn is_needed_by(&self, server: &ServerState) -> bool {
        // Two builds may have the same version.
        if self.is_explicit && !server.has_data {
            return true;
        }

        let may_replace = self.is_explicit || !server.has_data;
        server.version.is_empty() || (may_replace && server.version != self.version)
    }

    /// Reads the file.
    ///
    /// # Errors
    /// Returns [`DeployError::File`].
    pub fn read_content(&self) -> Result<Vec<u8>, DeployError> {
        std::fs::read(&self.path).map_err(|why| DeployError::file(&self.path, why))
    }
}

/// Returns the package that the user named, or finds one if a server needs it.
///
/// # Errors
/// Fails if there is no such package, or if it does not fit a server.
pub fn choose_package(
    given: Option<&Path>,
    servers: &[ServerState],
) -> Result<Option<DebianPackage>, DeployError> {
    let package = match given {
        Some(path) => DebianPackage::from_path(path, true)
            .ok_or_else(|| DeployError::NotPackage(path.to_owned()))?,
        None => match find_package(Path::new("."), servers)? {
            Some(package) => package,
            None => return Ok(None),
        },
    };

    let mut receivers = servers
        .iter()
        .filter(|server| package.is_explicit || package.is_needed_by(server));
    if let Some(server) = receivers.find(|server| server.architecture != package.architecture) {
        return Err(DeployError::Architecture {
            path: package.path.clone(),
            host: server.ssh.host.clone(),
            architecture: server.architecture.clone(),
        });
    }
    Ok(Some(package))
}

/// Finds a package for new servers: the cluster's version, or the newest file for a new cluster.
///
/// # Errors
/// Returns [`DeployError::NoPackage`] if a server needs a package that the directory lacks.
pub fn find_package(
    directory: &Path,
    servers: &[ServerState],
) -> Result<Option<DebianPackage>, DeployError> {
    let installed = servers.iter().filter(|server| !server.version.is_empty());
    let member = installed.max_by_key(|server| server.has_data);
    let version = member.map(|server| server.version.as_str());
    let Some(lacking) = servers.iter().find(|server| {
        server.version.is_empty() || (!server.has_data && Some(server.version.as_str()) != version)
    }) else {
        return Ok(None);
    };

    let entries = std::fs::read_dir(directory).map_err(|why| DeployError::file(directory, why))?;
    let newest = entries
        .filter_map(|entry| DebianPackage::from_path(&entry.ok()?.path(), false))
        .filter(|package| package.architecture == lacking.architecture)
        .filter(|package| version.is_none_or(|version| package.version == version))
        .max_by_key(|package| package.path.metadata().and_then(|m| m.modified()).ok());

    let version = version.unwrap_or("VERSION");
    let name = format!("meridian_{version}_{}.deb", lacking.architecture);
    newest.map(Some).ok_or(DeployError::NoPackage(name))
}
