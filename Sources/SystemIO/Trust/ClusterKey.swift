import HoldfastBytes
import HoldfastDigests

/// The secret that all nodes of a cluster share. It is never sent: nodes and commands send only HMACs made with it.
package struct ClusterKey: Sendable {
    /// Size of a key and of its file, in bytes.
    package static let size = 32

    let bytes: ByteSlice

    package static func random() -> ClusterKey { ClusterKey(bytes: SystemEntropy().bytes(size)) }

    /// Uses of the key. Each HMAC covers its use, so that it is worthless for any other.
    enum Use: String {
        case dialler = "holdfast peer that connects"
        case listener = "holdfast peer that accepts"
        case token = "holdfast admin token"
        case decoys = "holdfast salts of unknown users"
    }

    /// Secret from which all nodes make the same SCRAM salts for users who do not exist.
    package var decoySecret: ByteSlice { sign(.empty, as: .decoys) }

    /// HMAC-SHA-256 of the use, a zero byte and `message`.
    func sign(_ message: ByteSlice, as use: Use) -> ByteSlice {
        Digest.sha256.authenticate(ByteSlice(Array(use.rawValue.utf8) + [0] + message.array), key: bytes)
    }
}
