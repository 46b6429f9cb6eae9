/// Fuzz target: what a peer sends of the records that several replicas write. The first byte says
/// what: a bundle of entries, or a piece of a snapshot. Whatever is taken must be whole: a copy of
/// the records holds the same.
#include "runtime/crdt/records.hpp"

#include <cstdint>
#include <cstdlib>

namespace {

using namespace understudy::crdt;

const origin_id own{1};

/// A record of one version, one with parts, and one that was written by two.
record_store some_records() {
  record_store all;
  cell_delta made{false, {{"c", false, {}, std::nullopt, cell_change::counter_increment{5, 5}}}};
  std::string parts;
  made.encode(parts);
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

void expect_a_copy_holds_the_same(record_store& all) {
  if (!all.is_consistent()) return;
  record_store copy;
  std::uint32_t next = 0;
  do {
    std::string piece;
    understudy::scan_budget budget;
    next = all.write_chunk(next, 1 << 20, budget, piece);
    if (!copy.merge_chunk(piece)) std::abort();
  } while (next != 0);
  if (copy.size() != all.size() || copy.applied() != all.applied()) std::abort();
}

void take_bundle(std::string_view bytes) {
  auto all = some_records();
  entry_batch_reader from{bytes};
  entry read;
  for (auto more = from.next(read); more && *more; more = from.next(read)) (void)all.apply(read);
  expect_a_copy_holds_the_same(all);
}

void take_piece(std::string_view bytes) {
  auto all = some_records();
  if (all.merge_chunk(bytes)) expect_a_copy_holds_the_same(all);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 1) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  data[0] % 2 == 0 ? take_bundle(input) : take_piece(input);
  return 0;
}
