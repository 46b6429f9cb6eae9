#pragma once
/// Crash recovery for the redo log (redo_log.hpp): repeats the logged writes in the log
/// segments, syncs the segments, and deletes the redo log.
///
/// A log only appends to a segment, so a logged write is never outdated, and the order of the
/// writes does not matter. An interrupted replay can be repeated.
///
/// Replay creates no segment, and writes only into the segment that has the logged name. The name
/// includes the salt that seeds the segment's checksums. Writes to a log that was since compacted,
/// deleted or replaced are therefore dropped.
///
/// A damaged or missing redo log does not tell which logs have lost writes. Replay then distrusts
/// every log of the data directory (watermark.hpp), so that each replica catches up before it
/// counts toward quorums again. Unless the machine has rebooted, the segments most likely still
/// have the writes, so the logs only count as copies.

#include "runtime/ports/disk.hpp"

namespace understudy {

/// Tells whether a replay could read all writes that the redo log had made durable.
enum class redo_health : unsigned char { intact, damaged };

/// Replays and deletes the redo log of a data directory, if the directory has a redo log. Blocks.
/// No redo_log may be appending to the redo log. Fails with `newer_format` or a disk error, and
/// then keeps the writes that are not yet durable in the redo log.
result<redo_health> replay_redo_files(disk& storage);

}  // namespace understudy
