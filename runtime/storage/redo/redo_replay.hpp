#pragma once
/// Crash recovery for the sync journal (sync_journal.hpp): repeats the journaled writes in the log
/// segments, syncs the segments, and deletes the journal.
///
/// A log only appends to a segment, so a journaled write is never outdated, and the order of the
/// writes does not matter. An interrupted replay can be repeated.
///
/// Replay creates no file, and writes only into the segment that has the journaled name. The name
/// includes the salt that seeds the segment's checksums. Writes to a log that was since compacted,
/// deleted or replaced are therefore dropped.
///
/// A damaged journal does not tell which logs have lost writes. Replay then marks every log of the
/// data directory as a copy (is_log_copied()), so that each replica catches up before the replica
/// counts toward quorums again.

#include "runtime/ports/disk.hpp"

namespace understudy {

/// Tells whether a replay could read all writes that the journal had made durable.
enum class journal_health : unsigned char { intact, damaged };

/// Replays and deletes the journal of a data directory, if the directory has a journal. Blocks. No
/// sync_journal may be appending to the journal. Fails with `newer_format` or a disk error, and
/// then keeps the writes that are not yet durable in the journal.
result<journal_health> replay_journal_files(disk& storage);

}  // namespace understudy
