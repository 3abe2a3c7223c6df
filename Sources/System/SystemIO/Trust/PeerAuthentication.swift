import HoldfastBytes
import HoldfastDigests
import HoldfastPorts

/// One side of the handshake between two nodes, without I/O. Node 1 connects to node 2:
///
/// 1. Node 1 sends `hello`, with the cluster id, the shard number, both node ids and a nonce.
/// 2. Node 2 sends `challenge`, with its own nonce.
/// 3. Node 1 sends `proof`: an HMAC of these two frames.
/// 4. Node 2 checks it and sends `welcome`: an HMAC of the same frames, for the other direction.
///
/// The nonces prevent replay attacks, and the direction prevents reflection attacks. The node that connects proves the
/// key first, so an unknown peer never receives an HMAC.
struct PeerAuthentication {
    private enum Phase {
        case awaitingHello
        case awaitingChallenge(NodeID, hello: ByteSlice)
        case awaitingProof(NodeID, transcript: ByteSlice)
        case awaitingWelcome(NodeID, transcript: ByteSlice)
        case over
    }

    /// All-zero key that nodes without a key file use. It is public, so such nodes connect only over loopback.
    private static let openKey = ClusterKey(bytes: ByteSlice([UInt8](repeating: 0, count: ClusterKey.size)))

    private let settings: PeerLinksSettings
    private let nonce: ByteSlice
    /// Common name in the other side's certificate; nil without TLS.
    private let certifiedName: String?
    private var phase = Phase.awaitingHello
    /// Whether the connection comes from a node with an empty data directory that is looking for a cluster.
    private(set) var isInquiry = false
    /// Random id of the other side's process; empty until its nonce has arrived.
    private(set) var processID = ByteSlice.empty
    /// Key that the other side has proved, and the frames that identify this connection.
    private var proven: (key: ClusterKey, transcript: ByteSlice)?

    private var keys: [ClusterKey] { settings.keys?.accepted ?? [Self.openKey] }

    /// Prepares a handshake. `nonce` must be random, and new for each connection.
    init(_ settings: PeerLinksSettings, nonce: ByteSlice, certifiedName: String? = nil) {
        self.settings = settings
        self.nonce = nonce
        self.certifiedName = certifiedName
    }

    /// Begins the handshake on a connection that this node has opened.
    mutating func call(_ peer: NodeID) -> Step {
        phase = .over
        if let reason = certificateProblem(peer) { return .fail(reason) }
        let identity = PeerHandshake.PeerIdentity(
            clusterID: settings.clusterID, shard: settings.shard, sender: settings.localID, receiver: peer)
        let hello = PeerHandshake.hello(identity, nonce: nonce)
        phase = .awaitingChallenge(peer, hello: hello.encode())
        return .send(hello)
    }

    /// Handles the next frame of the other side. Every step but `send` ends the handshake.
    mutating func receive(_ frame: ByteSlice) -> Step {
        let before = phase
        phase = .over
        do throws(PeerHandshake.HandshakeError) {
            return step(try PeerHandshake.decode(frame), in: before)
        } catch {
            guard case .awaitingHello = before, error != .notOurProtocol else { return .fail(error.description) }
            return .refuse(error.description)
        }
    }

    enum Step: Equatable {
        case send(PeerHandshake)
        /// The other node has authenticated. If it opened the connection, `welcome` is the frame to send to accept it.
        case proven(NodeID, welcome: PeerHandshake?)
        /// This node sends the reason, and then closes the connection.
        case refuse(String)
        /// This node closes the connection without a response.
        case fail(String)
        /// The other side has refused this node.
        case refused(String)
    }

    private mutating func step(_ frame: PeerHandshake, in before: Phase) -> Step {
        switch (before, frame) {
        case (.awaitingHello, .hello(let identity, let theirs)):
            processID = ByteSlice(theirs.slice(0, PeerHandshake.processIDSize).array)
            if let reason = problem(with: identity) { return .refuse(reason) }
            isInquiry = identity.clusterID == PeerLinksSettings.noCluster
            let challenge = PeerHandshake.challenge(nonce: nonce)
            let transcript = ByteSlice(frame.encode().array + challenge.encode().array)
            phase = .awaitingProof(identity.sender, transcript: transcript)
            return .send(challenge)
        case (.awaitingChallenge(let peer, let hello), .challenge(let theirs)):
            processID = ByteSlice(theirs.slice(0, PeerHandshake.processIDSize).array)
            let transcript = ByteSlice(hello.array + frame.encode().array)
            phase = .awaitingWelcome(peer, transcript: transcript)
            return .send(.proof(keys[0].sign(transcript, as: .dialler)))
        case (.awaitingProof(let peer, let transcript), .proof(let proof)):
            guard let key = verify(proof, of: transcript, as: .dialler) else {
                let isKeyless = proof == Self.openKey.sign(transcript, as: .dialler)
                return .refuse(keyProblem(peer, isKeyless: isKeyless))
            }
            return .proven(peer, welcome: .welcome(proof: key.sign(transcript, as: .listener)))
        case (.awaitingWelcome(let peer, let transcript), .welcome(let proof)):
            guard verify(proof, of: transcript, as: .listener) != nil else {
                return .fail(keyProblem(peer, isKeyless: false))
            }
            return .proven(peer, welcome: nil)
        case (.awaitingChallenge, .refusal(let reason)), (.awaitingWelcome, .refusal(let reason)):
            return .refused(reason)
        default: return .fail("the frames of the handshake are out of order")
        }
    }

    private mutating func verify(
        _ proof: ByteSlice, of transcript: ByteSlice, as purpose: ClusterKey.Purpose
    ) -> ClusterKey? {
        let key = keys.first { proof.isEqualInConstantTime(to: $0.sign(transcript, as: purpose)) }
        proven = key.map { ($0, transcript) }
        return key
    }

    /// Whether the key that the other side has proved is no longer accepted.
    var isKeyRemoved: Bool { proven.map { !keys.contains($0.key) } ?? false }

    /// Proof that this node has its current key. It is valid only for this connection and this direction.
    var rotationProof: String { rotationProof(by: settings.localID, keys[0]) }

    /// Checks the other side's `rotationProof`. If it is right, `isKeyRemoved` becomes false.
    mutating func confirmRotation(_ peer: NodeID, proof: String) {
        let proof = ByteSlice(utf8: proof)
        for key in keys where proof.isEqualInConstantTime(to: ByteSlice(utf8: rotationProof(by: peer, key))) {
            proven?.key = key
        }
    }

    private func rotationProof(by node: NodeID, _ key: ClusterKey) -> String {
        key.hexadecimalSignature(ByteSlice(Array("\(node) ".utf8) + (proven?.transcript.array ?? [])), as: .rotation)
    }

    private func problem(with identity: PeerHandshake.PeerIdentity) -> String? {
        if identity.clusterID != settings.clusterID, identity.clusterID != PeerLinksSettings.noCluster {
            let isEmpty = settings.clusterID == PeerLinksSettings.noCluster
            return isEmpty ? PeerHandshake.notFormatted : "the nodes have different cluster ids"
        }
        if identity.shard != settings.shard {
            return "node \(identity.sender) has shard = \(identity.shard), but node \(settings.localID) has shard = "
                + "\(settings.shard); all nodes of a cluster need the same number"
        }
        if identity.receiver != settings.localID {
            return "this is node \(settings.localID), not node \(identity.receiver)"
        }
        if identity.sender == settings.localID { return "this is node \(identity.sender) itself" }
        return certificateProblem(identity.sender)
    }

    private func certificateProblem(_ peer: NodeID) -> String? {
        guard let certifiedName, certifiedName != PeerTLS.name(of: peer) else { return nil }
        return "the certificate of node \(peer) has the common name '\(certifiedName)', not '\(PeerTLS.name(of: peer))'"
    }

    private func keyProblem(_ peer: NodeID, isKeyless: Bool) -> String {
        let advice = "all nodes need the same file \(ClusterKey.fileName)"
        if isKeyless { return "node \(peer) has no cluster key; \(advice)" }
        if settings.keys == nil { return "node \(settings.localID) has no cluster key; \(advice)" }
        return "node \(peer) has not proved that it has the cluster key of node \(settings.localID); \(advice)"
    }
}
