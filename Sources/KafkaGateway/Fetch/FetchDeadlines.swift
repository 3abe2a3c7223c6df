/// Binary heap of waiting fetches by deadline. Each fetch knows its place, so it can leave early without a search.
struct FetchDeadlines {
    private(set) var heap: [FetchWait] = []

    mutating func insert(_ fetch: FetchWait) {
        fetch.place = heap.count
        heap.append(fetch)
        settle(fetch)
    }

    mutating func remove(_ fetch: FetchWait) {
        let last = heap[heap.count - 1]
        exchange(fetch, last)
        heap.removeLast()
        if last !== fetch { settle(last) }
    }

    private mutating func settle(_ fetch: FetchWait) {
        while fetch.place > 0, fetch.deadline < heap[(fetch.place - 1) / 2].deadline {
            exchange(fetch, heap[(fetch.place - 1) / 2])
        }
        while let child = earlierChild(of: fetch), child.deadline < fetch.deadline { exchange(fetch, child) }
    }

    private func earlierChild(of fetch: FetchWait) -> FetchWait? {
        heap.dropFirst(2 * fetch.place + 1).prefix(2).min { $0.deadline < $1.deadline }
    }

    private mutating func exchange(_ one: FetchWait, _ other: FetchWait) {
        heap.swapAt(one.place, other.place)
        (one.place, other.place) = (other.place, one.place)
    }
}
