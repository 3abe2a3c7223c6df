import HoldfastBytes
import HoldfastPorts

/// First frames on a connection between nodes. `PeerAuthentication` describes their order.
///
/// Format, big-endian: magic "HFPL", kind (1 byte), version (2 bytes). `hello` continues with the cluster id (16
/// bytes), the shard number (1), the sender's node id (4), the receiver's node id (4) and a nonce (32). `challenge`
/// continues with a nonce, `proof` and `welcome` with an HMAC (32), and `refusal` with a text (2-byte length, UTF-8).
enum PeerHandshake: Equatable {
    case hello(PeerIdentity, nonce: ByteSlice)
    case challenge(nonce: ByteSlice)
    case proof(ByteSlice)
    case welcome(proof: ByteSlice)
    case refusal(String)

    /// Identity that the sender claims, and node that it wants to reach.
    struct PeerIdentity: Equatable {
        let clusterID: ByteSlice
        let shard: UInt8
        let sender: NodeID
        let receiver: NodeID
    }

    enum HandshakeError: Error, Equatable, CustomStringConvertible {
        /// The sender is not a Holdfast node, so it gets no response.
        case notOurProtocol
        case version(UInt16)
        case malformed(DecodeError)

        var description: String {
            switch self {
            case .notOurProtocol: "the other side does not speak the peer protocol"
            case .version(let version):
                "builds of Holdfast with the protocol versions \(version) and \(PeerHandshake.version) cannot form a "
                    + "cluster; run the same build on all nodes"
            case .malformed(let error): "malformed handshake: \(error)"
            }
        }
    }

    /// Version of the handshake alone. A new cluster level keeps it, so that nodes of both builds can connect.
    static let version: UInt16 = 21
    static let magic: UInt32 = 0x4846_504c
    static let clusterIDSize = 16
    static let nonceSize = 32
    /// Each nonce begins with the random id of its sender's process, which has this size.
    static let processIDSize = 8
    private static let proofSize = 32
    /// Maximum size of a handshake frame, in bytes.
    static let maximumFrame = 1024
    private static let maximumText = 512

    /// Refusal text of an empty node. It is expected during a bootstrap.
    static let notFormatted = "the node is empty, and is waiting to bootstrap or join a cluster"

    /// Refusal text for a second connection between two nodes. The receiver recognises this text as harmless.
    static func duplicate(openedBy node: NodeID) -> String {
        "duplicate connection closed; node \(node) opens this link"
    }

    func encode(version: UInt16 = PeerHandshake.version) -> ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.uint32(Self.magic)
        writer.uint8(kind)
        writer.uint16(version)
        switch self {
        case .hello(let identity, let nonce):
            writer.bytes(identity.clusterID)
            writer.uint8(identity.shard)
            writer.uint32(identity.sender.rawValue)
            writer.uint32(identity.receiver.rawValue)
            writer.bytes(nonce)
        case .challenge(let bytes), .proof(let bytes), .welcome(let bytes): writer.bytes(bytes)
        case .refusal(let text):
            let bytes = Array(text.utf8.prefix(Self.maximumText))
            writer.uint16(UInt16(bytes.count))
            writer.bytes(bytes)
        }
        return writer.finish()
    }

    private var kind: UInt8 {
        switch self {
        case .hello: 1
        case .welcome: 2
        case .refusal: 3
        case .challenge: 4
        case .proof: 5
        }
    }

    static func decode(_ frame: ByteSlice) throws(HandshakeError) -> PeerHandshake {
        var reader = ByteReader(frame)
        let header: Header
        do throws(DecodeError) {
            header = try Header(&reader)
        } catch {
            throw .notOurProtocol
        }
        guard header.magic == magic else { throw .notOurProtocol }
        // Accept a refusal of any version: it may say that this node's version is wrong.
        guard header.version == version || header.kind == 3 else { throw .version(header.version) }
        do throws(DecodeError) {
            let body = try decodeBody(header.kind, &reader)
            try reader.requireEnd()
            return body
        } catch {
            throw .malformed(error)
        }
    }

    private struct Header {
        let magic: UInt32
        let kind: UInt8
        let version: UInt16

        init(_ reader: inout ByteReader) throws(DecodeError) {
            magic = try reader.uint32()
            kind = try reader.uint8()
            version = try reader.uint16()
        }
    }

    private static func decodeBody(_ kind: UInt8, _ reader: inout ByteReader) throws(DecodeError) -> PeerHandshake {
        switch kind {
        case 1:
            let identity = PeerIdentity(
                clusterID: try reader.bytes(clusterIDSize), shard: try reader.uint8(),
                sender: NodeID(try reader.uint32()), receiver: NodeID(try reader.uint32()))
            return .hello(identity, nonce: try reader.bytes(nonceSize))
        case 2: return .welcome(proof: try reader.bytes(proofSize))
        case 3:
            let count = Int(try reader.uint16())
            return .refusal(try reader.bytes(count).text)
        case 4: return .challenge(nonce: try reader.bytes(nonceSize))
        case 5: return .proof(try reader.bytes(proofSize))
        default: throw .badValue("handshake kind", Int64(kind))
        }
    }
}
