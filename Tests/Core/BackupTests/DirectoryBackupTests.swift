import HoldfastBackup
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO
import Testing

@testable import HoldfastObjectStorage

extension SimulatedDisk: ObjectDisk {
    package func object(_ name: String) -> StoredObject? {
        contents(name).map { StoredObject(name: name, size: UInt64($0.count), modifiedMs: 0) }
    }

    package func removeIfEmpty(_ directory: String) -> Bool {
        do {
            try remove(directory)
            return true
        } catch {
            return error.isMissing
        }
    }
}

/// The store of `holdfast backup --to DIR`, on a simulated disk.
private final class DirectoryStore: BlockingStore {
    private var directory: ObjectDirectory
    /// Names of the objects whose put has returned.
    private(set) var stored: [String] = []

    init(_ disk: SimulatedDisk) { directory = ObjectDirectory(disk: disk) }

    private func perform(_ request: ObjectRequest) throws(ObjectStoreError) -> ObjectAnswer {
        do {
            return try directory.perform(request)
        } catch {
            throw ObjectStoreError(error.isMissing ? .notFound : .refused, "\(error)")
        }
    }

    func list(prefix: String) throws(ObjectStoreError) -> [StoredObject] {
        guard case .page(let page) = try perform(.list(prefix: prefix, after: nil)) else { return [] }
        return page.objects
    }

    func startDownload(_ name: String, count: Int) -> Download {
        { [self] in
            guard case .bytes(let bytes) = try perform(.get(name, offset: 0, count: count)) else { return .empty }
            return bytes
        }
    }

    func put(_ name: String, _ pieces: [ByteSlice]) throws(ObjectStoreError) {
        _ = try perform(.put(name, pieces))
        stored.append(name)
    }

    func delete(_ name: String) throws(ObjectStoreError) { _ = try perform(.delete(name)) }
}

@Suite struct DirectoryBackupTests {
    @Test func aBackupContinuesAfterEachLossOfPower() throws {
        let rig = try BackedUpCluster()
        let disk = SimulatedDisk(seed: 2)
        disk.allowsMoves = true
        var names: [String] = []
        var calls = 0
        func reader() throws -> BackupReader { try BackupStore(DirectoryStore(disk)).reader() }
        while !names.contains(where: { $0.hasSuffix("/manifest") }) {
            #expect(throws: BackupError.self) { try RestorePoint(.newest, from: try reader()) }
            calls += 1
            try #require(calls < 4 * rig.values.count, "each attempt keeps what the earlier ones have copied")
            let store = DirectoryStore(disk)
            var files = try BackupWriter(store, token: UInt64(calls))
            disk.callsUntilPowerLoss = calls
            do { _ = try rig.copy(try rig.begin(), with: &files) } catch  where disk.isWithoutPower {}
            disk.losePower()
            names = try DirectoryStore(disk).list(prefix: "").map(\.name)
            #expect(store.stored.allSatisfy(names.contains), "after \(calls) calls")
        }
        let last = try reader()
        #expect(try rig.restoreAndRead(try RestorePoint(.newest, from: last)) == rig.values)
        #expect(try last.verify() != nil && last.problems.isEmpty)
    }
}
