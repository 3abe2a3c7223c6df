import Glibc
import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO
import Testing

@testable import HoldfastObjectStorage

@Suite final class DirectoryStoreTests {
    private let root: String
    private let store: BlockingObjectStore
    private let disk: SystemDisk

    init() throws {
        root = (BucketSettings.processVariables("TMPDIR") ?? "/tmp") + "/holdfast-objects-\(SystemEntropy().next())"
        store = try BlockingObjectStore(directory: root, creating: true)
        disk = try SystemDisk(root: root, exclusive: false)
    }

    deinit { rmdir(root) }

    private func create(_ names: [String]) throws {
        for name in names { disk.close(try disk.open(name, .createNew)) }
    }

    @Test func anObjectIsStoredReadAndDeleted() throws {
        try store.put("a/b/c", [ByteSlice(utf8: "01"), ByteSlice(utf8: "234")])
        #expect(try store.get("a/b/c").text == "01234")
        #expect(try store.get("a/b/c", offset: 1, count: 2).text == "12")
        #expect(try store.get("a/b/c", offset: 4, count: 2).text == "4")
        #expect(try store.get("a/b/c", offset: .max).isEmpty)
        #expect(try store.list(prefix: "a/b").map { "\($0.name) \($0.size)" } == ["a/b/c 5"])
        #expect(try store.list(prefix: "a/c").isEmpty)
        try store.delete("a/b/c")
        try store.delete("a/b/c")
        #expect(#expect(throws: ObjectStoreError.self) { try store.get("a/b/c") }?.kind == .notFound)
        #expect(try disk.list("").isEmpty)
    }

    @Test func aListHasAllPagesInTheOrderOfBytes() throws {
        try disk.createDirectory("a")
        let names = ["a.b"] + (1000...2100).map { "a/\($0)" } + ["b"]
        try create(names + [".partial-1"])
        #expect(try store.list(prefix: "").map(\.name) == names)
        for name in names + [".partial-1", "a"] { try disk.remove(name) }
    }

    @Test func aPutRemovesOnlyOldPartialFiles() throws {
        try create([".partial-old", ".partial-young"])
        #expect(utimes(root + "/.partial-old", [timeval(), timeval()]) == 0)
        try store.put("a", [])
        #expect(try disk.list("").map(\.name) == [".partial-young", "a"])
        for name in [".partial-young", "a"] { try disk.remove(name) }
    }

    @Test(arguments: ["", "../a", "a/../../b", "/a", "a//b", "a/", "a\0b"])
    func aNameCannotLeaveTheDirectory(name: String) {
        let error = #expect(throws: ObjectStoreError.self) { try store.get(name) }
        #expect(error?.description.hasSuffix("not a valid name for an object") == true)
    }
}
