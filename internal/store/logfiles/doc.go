// Package logfiles reads, checks, mends and overwrites the files in which NATS keeps a stream, and writes them for a restore.
//
// NATS itself steps over a record whose checksum is wrong, cuts a file at such a record when it recovers, and holds up
// appends while it searches for a subject. Here there is one rule: records are read in order, each is checked, and no
// read passes a sequence number that is not accounted for.
//
// # Files
//
// The folder of a stream has the blocks msgs/N.blk, of about 8 MB each. A block is a series of records, in little endian:
//
//	length    4 bytes, of the whole record; the highest bit says that it has a header
//	sequence  8 bytes; with one of the two highest bits, the record is a placeholder and has no message
//	time      8 bytes, in nanoseconds
//	subject   2 bytes of length, and the text
//	header    4 bytes of length, and the text
//	message   the rest
//	checksum  8 bytes: HighwayHash of all but the lengths, with the key SHA-256("STREAM-N")
//
// That is NATS's own format. The tests of package jetstream fail if a new version of NATS changes it.
//
// The file halley-extent says how far the log has reached, since the blocks cannot show that their first or last ones
// are gone. The file halley-blanking exists while expired records are overwritten, and halley-erasing during an erasure.
//
// # Flaws and holes
//
// A [Flaw] is damage: bytes that are no record, or sequence numbers that are missing between blocks or at either end.
// [Log.Mend] turns flaws into holes. A hole is a jump in the sequence that was written on purpose: within a block, or to a
// placeholder. Readers are told of it, and may go on after it.
//
// # Index
//
// For each 64 KiB of records, memory holds a Bloom filter of their subjects. That takes about 1 % of the log's size. Each
// level of a subject adds a key, so a filter that gets crowded covers fewer records, down to 16 KiB. Many channels with
// deep names thus take up to 4 %.
//
// # Goroutines and locks
//
// There are no goroutines. A [Log] may be used by many, while NATS writes; a method says so if it
// needs NATS stopped. Only one goroutine may erase. Locks are leaves, except for that of an overwrite.
package logfiles
