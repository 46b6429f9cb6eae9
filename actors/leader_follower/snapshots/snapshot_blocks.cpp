#include "actors/leader_follower/snapshots/snapshot_blocks.hpp"

#include "runtime/mutants.hpp"

namespace us {

namespace {

/// `to` begins where the snapshot does.
template <class Fill>
void add_block(const snapshot_info& info, snapshot_block kind, std::string& out, Fill fill) {
  const auto block_start = begin_block(out);
  fill(out);
  end_block(info.id, kind, out, block_start, block_start);
}

}  // namespace

std::string encode_snapshot_prefix(const snapshot_info& info, const client_sessions& sessions,
                                  const epoch_history& epochs, const group_configuration& members) {
  std::string bytes;
  encode_snapshot_head(info.id, bytes,
                       info.whole() ? snapshot_records::embedded : snapshot_records::external);
  add_block(info, snapshot_block::sessions, bytes, [&](std::string& out) { sessions.save(out); });
  add_block(info, snapshot_block::epochs, bytes, [&](std::string& out) { epochs.save(out); });
  if (!mutant(bug::configuration_not_in_snapshot))
    add_block(info, snapshot_block::members, bytes, [&](std::string& out) { members.save(out); });
  return bytes;
}

void encode_snapshot_end(const snapshot_info& info, std::string& out, std::uint64_t offset) {
  const auto block_start = begin_block(out);
  encode_end({info.complete, info.records}, out);
  end_block(info.id, snapshot_block::end, out, block_start, offset);
}

std::string encode_snapshot_without_records(const snapshot_info& info, const client_sessions& sessions,
                                            const epoch_history& epochs,
                                            const group_configuration& members) {
  auto bytes = encode_snapshot_prefix(info, sessions, epochs, members);
  add_block(info, snapshot_block::store, bytes, [&](std::string& out) { encode_store(info.store, out); });
  auto empty_info = info;
  empty_info.records = 0;  // in the file; `of` may know how many its store has
  encode_snapshot_end(empty_info, bytes, bytes.size());
  return bytes;
}

}  // namespace us
