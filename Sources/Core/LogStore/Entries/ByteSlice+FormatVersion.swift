import HoldfastBytes

extension ByteSlice {
    /// Version in a file header of `size` bytes; nil if the header is damaged. All versions of a format must begin with
    /// the same fields: magic u32, CRC-32C of bytes `8 ..< size`, version u32.
    package func formatVersion(magic: UInt32, size: Int) -> UInt32? {
        guard count >= size, uint32(at: 0) == magic, uint32(at: 4) == CRC32C.checksum(slice(8, size - 8)) else {
            return nil
        }
        return uint32(at: 8)
    }
}
