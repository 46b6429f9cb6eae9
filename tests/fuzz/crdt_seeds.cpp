// Writes the seed corpus of crdt_fuzz to the directory given as the argument: one entry batch and
// one snapshot chunk, encoded as a peer sends them.
#include "actors/replication/multi_writer/crdt/records.hpp"
#include "tests/fuzz/seed_file.hpp"

#include <string>

namespace {

using namespace understudy::crdt;

std::string sample_batch() {
  const dot seen{{1}, 1};
  version_vector saw;
  saw.advance_to(seen);
  cell_delta delta{true, {{"c", true, {{{1}, 5}}, "set", cell_change::counter_increment{2, 2}}}};
  std::string parts;
  delta.encode(parts);
  std::string bytes;
  entry_batch_writer to{bytes};
  to.add({{{3}, 1},
          {3},
          "c",
          saw,
          {{change_kind::put, "x", "3", seen},
           {change_kind::erase, "y", {}, seen},
           {change_kind::merge, "n", parts, {}}},
          "notes"});
  to.add({{{4}, 1},
          {4},
          "d",
          saw,
          {{change_kind::clear, {}, {}, {}}, {change_kind::put, "z", "4", {}}},
          {}});
  return bytes;
}

std::string sample_chunk(const std::string& of) {
  record_store all;
  const entry first{{{1}, 1}, {1}, "a", {}, {{change_kind::put, "x", "1", {}}}, {}};
  (void)all.apply(first);
  entry_batch_reader from{of};
  entry read;
  for (auto more = from.next(read); more && *more; more = from.next(read)) (void)all.apply(read);
  std::string bytes;
  understudy::scan_budget budget;
  (void)all.write_chunk(0, 1 << 20, budget, bytes);
  return bytes;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const understudy::fuzz::seed_directory seeds{argv[1]};
  const auto entries = '\0' + sample_batch();
  const auto records = '\1' + sample_chunk(sample_batch());
  seeds.write("bundle", std::as_bytes(std::span{entries}));
  seeds.write("piece", std::as_bytes(std::span{records}));
  return seeds.complete() ? 0 : 1;
}
