import HoldfastBytes
import HoldfastPorts
import HoldfastTestSupport
import Testing

@testable import HoldfastSystemIO

/// The lanes of a link between nodes, without sockets.
@Suite struct LaneTests {
    private func frame(_ byte: UInt8, _ size: Int) -> ByteSlice { ByteSlice([UInt8](repeating: byte, count: size)) }

    private func fragment(lane: UInt8 = 1, size: UInt32, _ count: Int) -> ByteSlice {
        var writer = ByteWriter()
        writer.bytes([FragmentAssembler.marker, lane])
        writer.uint32(size)
        writer.zeros(count)
        return writer.finish()
    }

    @Test func onlyControlPassesPendingFrames() {
        var scheduler = LaneScheduler()
        let frames: [(Int, PeerLane)] = [(10, .entries), (11, .entries), (1, .relay), (11, .control)]
        let held = frames.map { size, lane in scheduler.hold([frame(1, size)], size: size, in: lane, room: 10) }
        #expect(held == [false, true, true, false])
        #expect(scheduler.queuedBytes == 12 && scheduler.queuedBytes(in: .entries) == 11)
    }

    @Test func lanesTakeEqualTurnsAndCopyNothing() {
        var scheduler = LaneScheduler()
        let large = frame(1, 250)
        _ = scheduler.hold([large], size: 250, in: .entries, room: 0)
        for _ in 1...3 { _ = scheduler.hold([frame(2, 40)], size: 40, in: .relay, room: 0) }
        let turns = (1...6).map { _ in scheduler.takeTurn(limit: 100) }
        let sizes = turns.map { turn in turn.map { $0.map(\.count) } }
        let expected: [[[Int]]] = [[[6, 100]], [[40], [40]], [[6, 100]], [[40]], [[6, 50]], []]
        #expect(sizes == expected)
        #expect(large.position(of: turns[4][0][1]) == 200)
    }

    @Test func theFramesOfEachLaneArriveWholeAndInOrder() throws {
        var random = SplitMix64(seed: 66)
        var (scheduler, assembler) = (LaneScheduler(), FragmentAssembler(maximumFrame: 4_000))
        var (sent, received) = ([[UInt8]](), [[UInt8]]())
        while sent.count < 400 || !scheduler.isEmpty {
            if sent.count < 400 {
                let lane = PeerLane.allCases[Int.random(in: 1...4, using: &random)]
                let body = randomBytes(Int.random(in: 1...3_000, using: &random), seed: UInt64(sent.count))
                let pieces = [ByteSlice([lane.rawValue]), .empty, ByteSlice(body)]
                _ = scheduler.hold(pieces, size: body.count + 1, in: lane, room: 0)
                sent.append([lane.rawValue] + body)
            }
            for pieces in scheduler.takeTurn(limit: Int.random(in: 1...2_000, using: &random)) {
                if case .frame(let whole) = try assembler.receive(.joined(pieces)) { received.append(whole.array) }
            }
        }
        for lane in PeerLane.allCases.map(\.rawValue) {
            let isEqual = sent.filter { $0[0] == lane } == received.filter { $0[0] == lane }
            #expect(isEqual, "lane \(lane)")
        }
        #expect(assembler.reservedBytes == 0)
    }

    @Test func wrongFragmentsAreRefusedAndAFalseSizeTakesNoMemory() throws {
        var begun = FragmentAssembler(maximumFrame: 1 << 20)
        let first = try begun.receive(fragment(size: 1 << 20, 10))
        #expect(first == .part(.entries) && begun.reservedBytes == 80)
        let wrong = [
            fragment(size: 20, 10), fragment(size: 1 << 20, 1 << 20), fragment(size: 1 << 20, 0),
            fragment(lane: 0, size: 2, 1), fragment(lane: 5, size: 2, 1), fragment(lane: 2, size: .max, 1),
            ByteSlice([FragmentAssembler.marker, 1]),
        ]
        for input in wrong {
            var assembler = begun
            #expect(throws: DecodeError.self) { try assembler.receive(input) }
        }
    }

    @Test func aTurnFollowsTheSpeedOfItsLink() {
        var (size, sent, now) = (TurnSize(), UInt64(0), Instant.zero)
        func run(bytesPerMillisecond: UInt64) -> [Int] {
            for _ in 0..<1_000 {
                (sent, now) = (sent + bytesPerMillisecond, now + .milliseconds(1))
                size.update(sent: sent, now: now)
            }
            return [size.bytes, size.kernelBytes]
        }
        let found = [500_000, 12_000, 100].map { run(bytesPerMillisecond: $0) }
        let expected: [[Int]] = [[2 << 20, 4 << 20], [300_000, 512 << 10], [32 << 10, 64 << 10]]
        #expect(found == expected)
    }
}
