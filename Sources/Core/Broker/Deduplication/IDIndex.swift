/// Hash table from the digest of a message id to its newest *serial*: its sequence number in an `IDList`. Nodes may lay
/// out the table differently, but lookups give the same results on all of them.
///
/// The table grows and shrinks by one page at a time (linear hashing; Litwin, 1980). A `Dictionary` would block the
/// event loop while it rehashes or copies millions of ids. The slots of removed ids stay until their page is rebuilt.
struct IDIndex: Sendable {
    /// The *tag* of a digest (32 bits), a set bit, and the low 31 bits of the serial; 0 if the slot is free.
    private typealias Slot = UInt64

    /// Table with linear probing. The low bits of a tag choose the page, and the high bits the slot.
    private struct Page {
        var slots: [Slot]
        /// Number of slots that may be filled before the page is rebuilt.
        var room: Int

        init(_ filled: [Slot]) {
            let size = 8 + filled.count * 9 / 4
            slots = Array(repeating: 0, count: size)
            room = size * 3 / 4 - filled.count
            slots.withUnsafeMutableBufferPointer { slots in
                for slot in filled {
                    var place = Self.firstPlace(of: slot, size: size)
                    while slots[place] != 0 { place = place &+ 1 == size ? 0 : place &+ 1 }
                    slots[place] = slot
                }
            }
        }

        /// Place of the slot for `digest`, and the serial in that slot; nil if the slot is free.
        @inline(__always) func find(_ digest: IDDigest, _ list: borrowing IDList) -> (place: Int, serial: Int64?) {
            var place = Self.firstPlace(of: digest.low, size: slots.count)
            while case let slot = slots[place], slot != 0 {
                if slot >> 32 == digest.low >> 32, case let serial = IDIndex.serial(of: slot, list.serials),
                    serial < list.serials.upperBound, list[serial].digest == digest
                {
                    return (place, serial)
                }
                place = place &+ 1 == slots.count ? 0 : place &+ 1
            }
            return (place, nil)
        }

        static func firstPlace(of slot: Slot, size: Int) -> Int { Int(((slot >> 32) &* UInt64(size)) >> 32) }

        /// The slots of ids that are still in the list, and that pass `isKept`.
        @inline(__always) func live(_ serials: Range<Int64>, _ isKept: (Slot) -> Bool = { _ in true }) -> [Slot] {
            [Slot](unsafeUninitializedCapacity: slots.count) { kept, total in
                var count = 0
                // Arithmetic takes the place of branches, which the processor could not predict.
                for slot in slots {
                    kept[count] = slot
                    let isListed = IDIndex.serial(of: slot, serials) < serials.upperBound
                    count &+= Int(slot >> 31 & 1) & (isListed ? 1 : 0) & (isKept(slot) ? 1 : 0)
                }
                total = count
            }
        }
    }

    /// Average number of ids in a page.
    private static let pageIDs = 1_024

    private var pages = [Page([])]

    /// The first serial from `serials.lowerBound` on that has the low bits of `slot`.
    private static func serial(of slot: Slot, _ serials: Range<Int64>) -> Int64 {
        serials.lowerBound &+ (Int64(truncatingIfNeeded: slot) &- serials.lowerBound) & 0x7fff_ffff
    }

    /// The highest set bit of `number`, which is positive.
    private static func highestBit(of number: Int) -> Int { 1 &<< (Int.bitWidth - 1 - number.leadingZeroBitCount) }

    /// Page of a digest. The choice between a page and the one that will be split from it takes no branch.
    private func page(of digest: IDDigest) -> Int {
        let bit = Self.highestBit(of: pages.count)
        let page = Int(digest.low >> 32) & (2 &* bit &- 1)
        return page &- bit & ((pages.count &- 1 &- page) >> 63)
    }

    /// Whether a slot has the tag of `digest`. Most ids are new, and this answers for them without the list.
    @inline(__always) func mayContain(_ digest: IDDigest) -> Bool {
        let page = page(of: digest)
        let size = pages[page].slots.count
        var place = Page.firstPlace(of: digest.low, size: size)
        while case let slot = pages[page].slots[place], slot != 0 {
            if slot >> 32 == digest.low >> 32 { return true }
            place = place &+ 1 == size ? 0 : place &+ 1
        }
        return false
    }

    func serial(of digest: IDDigest, in list: borrowing IDList) -> Int64? {
        pages[page(of: digest)].find(digest, list).serial
    }

    /// Call this before each lookup in a loop over `ids`. Now and then it loads the slots of the next ids into the
    /// processor's cache. These loads overlap, while those of single lookups would wait for each other.
    @inline(__always) func prefetch(_ ids: [RecordID], at number: Int) {
        if number % 64 == 0 { withExtendedLifetime(sumOfFirstSlots(ids[number...].prefix(64))) {} }
    }

    @inline(never) private func sumOfFirstSlots(_ ids: ArraySlice<RecordID>) -> Slot {
        var sum: Slot = 0
        for id in ids {
            let page = page(of: id.digest)
            let size = pages[page].slots.count
            let place = Page.firstPlace(of: id.digest.low, size: size)
            sum &+= pages[page].slots[place] &+ pages[page].slots[min(place + 4, size - 1)]
        }
        return sum
    }

    /// Adds pages for the new ids of `list`.
    mutating func grow(to list: borrowing IDList) {
        while list.count > pages.count * Self.pageIDs { split(list.serials) }
    }

    /// Adds an id of `list`. The serials must ascend.
    mutating func insert(_ digest: IDDigest, serial: Int64, of list: borrowing IDList) {
        let page = page(of: digest)
        if pages[page].room == 0 { pages[page] = Page(pages[page].live(list.serials)) }
        let place = pages[page].find(digest, list).place
        pages[page].slots[place] = digest.low & ~0xffff_ffff | 0x8000_0000 | UInt64(serial & 0x7fff_ffff)
        pages[page].room -= 1
    }

    private mutating func split(_ serials: Range<Int64>) {
        let bit = Self.highestBit(of: pages.count)
        let page = pages.count - bit
        let mask = UInt64(bit) << 32
        pages.append(Page(pages[page].live(serials) { $0 & mask != 0 }))
        pages[page] = Page(pages[page].live(serials) { $0 & mask == 0 })
    }

    /// Frees memory after ids have left `list`.
    mutating func shrink(to list: borrowing IDList) {
        if list.count == 0 {
            self = IDIndex()
            return
        }
        while list.count < (pages.count - 1) * (Self.pageIDs * 7 / 8) {
            let last = pages.removeLast()
            let page = pages.count - Self.highestBit(of: pages.count)
            pages[page] = Page(pages[page].live(list.serials) + last.live(list.serials))
        }
        if pages[0].slots.count > 16 + 4 * list.count { pages[0] = Page(pages[0].live(list.serials)) }
    }
}
