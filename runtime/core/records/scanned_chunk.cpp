// A value that a scan shows is valid only during the visit, and under multi-writer replication it
// may differ from what a handler reads. So the chunk keeps the result of get(), which also applies
// the request's limits. During the visit, that call finds the record at hand (state::scan()).
#include <understudy/record.hpp>

#include <capnp/any.h>

#include <utility>

namespace understudy {

namespace {

/// An open record may be a copy, so each KiB costs a step, and a chunk has about 4 MiB.
constexpr std::size_t scanned_bytes_per_step = 1024;
constexpr std::size_t chunk_bytes_max = scan_budget::default_steps * scanned_bytes_per_step;
/// About the memory that an open record takes beside its key and value.
constexpr std::size_t open_record_bytes =
    sizeof(raw_record) + sizeof(capnp::FlatArrayMessageReader);

}  // namespace

scanned_chunk::scanned_chunk(record_view& view, std::uint32_t cursor) {
  scan_budget budget;
  std::size_t open_bytes = 0;  // What the loaded records take once they are opened.
  next_cursor = view.scan(cursor, budget, [&](std::string_view key, std::string_view bytes) {
    budget.spend(bytes.size() / scanned_bytes_per_step);
    charge_.add(sizeof(entry) + key.size());

    // A scan finishes its slot, which may have any size. The rest is loaded record by record, so
    // that a handler which closes each record can pass it.
    auto value = open_bytes < chunk_bytes_max ? view.get(key) : record_bytes{std::nullopt};
    const auto copied_bytes = value.is_copy() ? value->size() : 0;
    charge_.add(copied_bytes);
    open_bytes += open_record_bytes + key.size() + copied_bytes;
    entries.push_back({std::string{key}, std::move(value)});
  });
}

capnp::AnyPointer::Reader scanned_chunk::root_of(std::string_view value) {
  if (const auto root = root_without_reader(value)) return *root;
  charge_.add(sizeof(capnp::FlatArrayMessageReader));
  auto& reader = readers_.emplace_front(as_words(value), record_reader_options());
  return reader.getRoot<capnp::AnyPointer>();
}

}  // namespace understudy
