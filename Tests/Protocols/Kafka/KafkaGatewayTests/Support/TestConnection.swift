import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastSimulatedIO
import HoldfastTestGateways

/// Client connection in memory, as the gateway sees it.
final class TestConnection: ClientConnection {
    private let disk: SimulatedDisk
    private var assembler = FrameAssembler(maximumFrame: 64 << 20)
    /// Response frames that the test has not taken yet, without their length field.
    private var frames: [ByteSlice] = []
    private(set) var isReading = true
    private(set) var closeReason: String?
    /// Requests that wait because the gateway does not read from the connection.
    private var backlog: [ByteSlice] = []
    weak var link: ClientLink?
    var queuedBytes = 0
    let clientHost: ByteString = "10.0.0.9"

    init(disk: SimulatedDisk) { self.disk = disk }

    var frameCount: Int { frames.count }

    func send(_ pieces: [StoredBytes]) {
        for piece in pieces {
            switch piece {
            // A bare SASL message may be empty, which the assembler refuses.
            case .memory(let slice) where assembler.bufferedBytes == 0 && slice == ByteSlice([0, 0, 0, 0]):
                frames.append(.empty)
            case .memory(let slice): assembler.append(slice)
            case .file(let file, let offset, let length):
                do {
                    assembler.append(try disk.read(file, offset: offset, count: length))
                } catch {
                    closeReason = "\(error)"
                }
            }
        }
        do {
            while let frame = try assembler.next() { frames.append(frame) }
        } catch {
            closeReason = "\(error)"
        }
    }

    func setReading(_ enabled: Bool) {
        isReading = enabled
        while isReading, !backlog.isEmpty, let link { link.receive(backlog.removeFirst()) }
    }

    func close(reason: String) { closeReason = reason }

    /// Delivers a request frame, without its length field, to the gateway.
    func deliver(_ frame: ByteSlice) {
        if isReading, backlog.isEmpty { link?.receive(frame) } else { backlog.append(frame) }
    }

    var isSilent: Bool { frames.isEmpty }

    func takeFrame() -> ByteSlice? { frames.isEmpty ? nil : frames.removeFirst() }
}
