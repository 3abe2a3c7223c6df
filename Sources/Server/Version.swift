import HoldfastBroker

/// Version of this build. `Handbook/Changelog.md` lists all versions.
package enum Version {
    package static let text = "0.1.0"
    /// Cluster levels (format versions) that this build supports, as text such as "levels 1 to 2".
    package static let levels = ClusterLevel.supported.words
}
