import HoldfastBroker
import HoldfastBytes

/// Version of this build.
package enum Version {
    package static let text = "0.2.0"
    /// Cluster levels (format versions) that this build supports, as text such as "level 1".
    package static let levels = ClusterLevel.supported.words

    /// Kind of this build: "development", which is mostly unoptimised, or "release".
    package static var build: String {
        #if DEBUG
            return "development"
        #else
            return "release"
        #endif
    }
}
