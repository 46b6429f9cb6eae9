// Fuzz target for the CRDT data that a peer sends. The first input byte selects whether the rest is
// an entry batch or a snapshot chunk. After accepting any input, the record store must still
// produce a snapshot that yields the same record count and version vector.
#include "actors/replication/multi_writer/crdt/records.hpp"

#include <cstdint>
#include <cstdlib>

namespace {

using namespace understudy::crdt;

const origin_id own{1};

/// Returns a store with a single-version record, a record with cells, and a record with two
/// siblings.
record_store some_records() {
  record_store all;
  cell_delta delta{false, {{"c", false, {}, std::nullopt, cell_change::counter_increment{5, 5}}}};
  std::string parts;
  delta.encode(parts);
  const entry first{{own, 1},
                    {1},
                    "a",
                    {},
                    {{change_kind::put, "x", "1", {}},
                     {change_kind::put, "y", "1", {}},
                     {change_kind::merge, "n", parts, {}}},
                    {}};
  const entry other{{{2}, 1}, {2}, "b", {}, {{change_kind::put, "x", "2", {}}}, {}};
  if (!all.apply(first) || !all.apply(other)) std::abort();
  return all;
}

void check_snapshot_round_trip(record_store& all) {
  if (!all.is_consistent()) return;
  record_store copy;
  std::uint32_t next = 0;
  do {
    std::string chunk;
    understudy::scan_budget budget;
    next = all.write_chunk(next, 1 << 20, budget, chunk);
    if (!copy.merge_chunk(chunk)) std::abort();
  } while (next != 0);
  if (copy.size() != all.size() || copy.applied() != all.applied()) std::abort();
}

void fuzz_entry_batch(std::string_view bytes) {
  auto all = some_records();
  entry_batch_reader from{bytes};
  entry read;
  for (auto more = from.next(read); more && *more; more = from.next(read)) (void)all.apply(read);
  check_snapshot_round_trip(all);
}

void fuzz_snapshot_chunk(std::string_view bytes) {
  auto all = some_records();
  if (all.merge_chunk(bytes)) check_snapshot_round_trip(all);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 1) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  data[0] % 2 == 0 ? fuzz_entry_batch(input) : fuzz_snapshot_chunk(input);
  return 0;
}
