#include "actors/replication/multi_writer/crdt/entry.hpp"

#include "actors/replication/multi_writer/crdt/varint.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <bit>

// Encoding of an entry batch: the format version (1 byte), then the entries. An origin is encoded
// as its position, from 1, among the origins that the batch has named so far. Position 0 introduces
// a new origin, whose 8 bytes follow. Each entry consists of:
//
// - The origin. The origin's first entry in the batch adds the node name and 1 byte that says
//   whether the context is relative to a base vector. If so, the base vector's origin and number
//   follow.
// - The number, minus the number of the origin's previous entry in the batch, minus 1.
// - The timestamp, minus the timestamp of the previous entry in the batch (zigzag encoding).
// - The context, as a delta to the origin's previous entry or to the base vector: a count, then
//   pairs of an origin and an increment. The entry's own origin is omitted.
// - The count of changes. Each change has 1 byte (kind, form of the base, `resolves_siblings`),
//   then the key, the value and the base.
// - The metadata, delta-encoded: the length, a bit mask of the 8-byte words that differ from the
//   previous metadata (initially zeros), then those words. Metadata over 512 bytes follows the
//   length verbatim.

namespace understudy::crdt {
namespace {

constexpr unsigned char batch_format_version = 1;

constexpr std::size_t word_count(std::size_t bytes) {
  return (bytes + sizeof(std::uint64_t) - 1) / sizeof(std::uint64_t);
}

/// The form of a change's base, in the bits `base_bits` of the change's first byte.
enum base_encoding : unsigned char {
  no_base = 0,
  same_origin_base = 0x10,
  other_origin_base = 0x20
};
constexpr unsigned char kind_bits = 0x0f;
constexpr unsigned char base_bits = 0x30;
constexpr unsigned char resolves_bit = 0x40;

base_encoding base_encoding_of(const dot& base, const dot& entry_id) {
  if (base.none()) return no_base;
  return base.origin == entry_id.origin ? same_origin_base : other_origin_base;
}

bool has_key(change_kind kind) {
  return kind != change_kind::clear && kind != change_kind::base_vector;
}
bool has_value(change_kind kind) {
  return kind == change_kind::put || kind == change_kind::merge;
}

/// Calls visit(position) for each set bit, starting with the lowest bit.
template <class F>
void for_each_set_bit(std::uint64_t bits, F&& visit) {
  for (; bits != 0; bits &= bits - 1) visit(static_cast<std::size_t>(std::countr_zero(bits)));
}

/// Returns the position of `origin`, or the size of `origins` if it is absent.
template <class Origins>
std::size_t index_of_origin(const Origins& origins, origin_id origin) {
  std::size_t index = 0;
  while (index < origins.size() && origins[index].origin != origin) ++index;
  return index;
}

}  // namespace

std::size_t entry_batch_writer::put_origin(origin_id origin) {
  const auto index = index_of_origin(origins_, origin);
  if (index < origins_.size()) {
    out_.varint(index + 1);
  } else {
    out_.varint(0);
    out_.fixed64(origin.value);
    origins_.push_back({origin, 0, {}});
  }
  return index;
}

[[gnu::flatten]] void entry_batch_writer::add(const entry& source) {
  ensure(source.id.number > 0 && source.id.number <= dot_number_max, source.id.number);
  ensure(source.context[source.id.origin] == source.id.number - 1, source.id.number);
  if (origins_.empty()) out_.byte(batch_format_version);

  // Who wrote the entry. The first entry of an origin introduces its node and its base vector.
  const auto origin_index = put_origin(source.id.origin);
  const auto previous_number = origins_[origin_index].number;
  ensure(previous_number < source.id.number, previous_number, source.id.number);
  if (previous_number == 0) {
    out_.text(source.node.substr(0, node_name_bytes_max));
    put_base_vector(origin_index, source.context.base());
  }

  // When, and after which other entries. Small differences make short varints.
  out_.varint(source.id.number - previous_number - 1);
  out_.signed_varint(static_cast<std::int64_t>(source.timestamp.value - last_timestamp_.value));
  last_timestamp_ = source.timestamp;
  put_context(origin_index, source);

  // What it has changed.
  out_.varint(source.changes.size());
  for (const auto& each : source.changes) put_change(each, source.id);
  put_metadata(source.metadata);
  out_.flush();
  origins_[origin_index].number = source.id.number;
}

void entry_batch_writer::put_base_vector(std::size_t origin_index, const base_vector_ptr& base) {
  out_.byte(base == nullptr ? 0 : 1);
  if (base == nullptr) return;
  put_origin(base->id.origin);
  out_.varint(base->id.number);
  origins_[origin_index].context = version_vector{base};
}

void entry_batch_writer::put_context(std::size_t origin_index, const entry& source) {
  // The common case is a run of entries between which nothing has arrived from other origins.
  if (origins_[origin_index].context.covers(source.context)) {
    out_.varint(0);
  } else {
    auto advanced = source.context.difference(origins_[origin_index].context).dots();
    std::erase_if(advanced, [&](const dot& each) { return each.origin == source.id.origin; });
    out_.varint(advanced.size());
    for (const auto& each : advanced) {
      put_origin(each.origin);
      out_.varint(each.number - origins_[origin_index].context[each.origin]);
    }
    origins_[origin_index].context.merge(source.context);
  }
  // The origin's next entry depends on this entry.
  origins_[origin_index].context.advance_to(source.id);
}

void entry_batch_writer::put_change(const change& record_change, const dot& entry_id) {
  const auto form = base_encoding_of(record_change.base, entry_id);
  out_.byte(static_cast<unsigned char>(static_cast<unsigned char>(record_change.kind) | form |
                                       (record_change.resolves_siblings ? resolves_bit : 0)));
  if (has_key(record_change.kind)) out_.text(record_change.key);
  if (has_value(record_change.kind)) out_.text(record_change.value);

  if (form == other_origin_base) {
    put_origin(record_change.base.origin);
    out_.varint(record_change.base.number);
  } else if (form == same_origin_base) {
    out_.varint(entry_id.number - record_change.base.number);
  }
}

void entry_batch_writer::put_metadata(std::string_view metadata) {
  if (metadata.size() > sizeof last_metadata_) {
    out_.text(metadata);
    return;
  }

  // View the metadata as words, with zeros after its last byte.
  const auto count = word_count(metadata.size());
  metadata_words words;
  if (count > 0) words[count - 1] = 0;
  metadata.copy(reinterpret_cast<char*>(words.data()), metadata.size());

  // Consecutive requests are alike, so most words equal those of the previous entry.
  std::uint64_t changed_words = 0;
  for (std::size_t i = 0; i < count; ++i)
    changed_words |= std::uint64_t{words[i] != last_metadata_[i]} << i;
  out_.varint(metadata.size());
  out_.varint(changed_words);
  for_each_set_bit(changed_words, [&](std::size_t i) {
    last_metadata_[i] = words[i];
    out_.fixed64(words[i]);
  });
}

/// Parses one entry of a batch. read() returns false if the entry is malformed.
class entry_batch_reader::parser {
 public:
  explicit parser(entry_batch_reader& batch) : reader_(batch), in_(batch.remaining_) {}

  [[gnu::flatten]] bool read(entry& out) {
    // The origin is held by index, because reading any further origin may move the elements.
    const auto origin_index = read_origin();
    if (!in_.ok()) return false;
    if (reader_.origins_[origin_index].number == 0) {
      reader_.origins_[origin_index].node = in_.text();
      in_.require(reader_.origins_[origin_index].node.size() <= node_name_bytes_max);
      read_base_vector(origin_index);
    }
    if (!in_.ok()) return false;

    // The number, the timestamp and the context are relative to the earlier entries of the batch.
    out.id = {reader_.origins_[origin_index].origin,
              checked_add(reader_.origins_[origin_index].number + 1, in_.varint())};
    reader_.last_timestamp_.value += static_cast<std::uint64_t>(in_.signed_varint());
    out.timestamp = reader_.last_timestamp_;
    read_context(origin_index, out.id);

    out.changes.clear();
    const auto changes = in_.varint();
    for (std::uint64_t i = 0; i < changes && in_.ok(); ++i)
      out.changes.push_back(read_change(out.id));
    out.metadata = read_metadata();

    // The rest is the state that the batch keeps for the origin.
    out.node = reader_.origins_[origin_index].node;
    out.context = reader_.origins_[origin_index].context;
    out.missing_base = reader_.origins_[origin_index].missing_base;
    reader_.origins_[origin_index].number = out.id.number;
    return in_.ok();
  }

 private:
  std::uint64_t checked_add(std::uint64_t from, std::uint64_t increment) {
    in_.require(increment <= dot_number_max && from + increment <= dot_number_max);
    return from + increment;
  }

  /// Returns the index of the next origin in the input. The index is invalid unless `in_` is ok.
  std::size_t read_origin() {
    auto& origins = reader_.origins_;
    const auto index = in_.varint();
    in_.require(index <= origins.size());
    if (index > 0 || !in_.ok()) return index - 1;

    // Position 0 introduces a new origin.
    const origin_id new_origin{in_.fixed64()};
    in_.require(!new_origin.none() && index_of_origin(origins, new_origin) == origins.size());
    origins.push_back({new_origin, {}, 0, {}, {}});
    return origins.size() - 1;
  }

  void read_base_vector(std::size_t origin_index) {
    const auto has_base = in_.byte();
    in_.require(has_base <= 1);
    if (has_base == 0 || !in_.ok()) return;
    const auto index = read_origin();
    const auto number = in_.varint();
    in_.require(number > 0 && number <= dot_number_max);
    if (!in_.ok()) return;

    // An unknown base vector is no error, because its entry may not have arrived yet.
    const dot base_id{reader_.origins_[index].origin, number};
    if (auto base = reader_.base_vectors_.find(base_id))
      reader_.origins_[origin_index].context = version_vector{std::move(base)};
    else
      reader_.origins_[origin_index].missing_base = base_id;
  }

  void read_context(std::size_t origin_index, const dot& id) {
    const auto count = in_.varint();
    for (std::uint64_t i = 0; i < count && in_.ok(); ++i) {
      const auto other = read_origin();
      const auto advance = in_.varint();
      if (!in_.ok()) return;
      const auto other_origin = reader_.origins_[other].origin;
      auto& context = reader_.origins_[origin_index].context;
      in_.require(advance > 0 && other_origin != id.origin);
      context.advance_to({other_origin, checked_add(context[other_origin], advance)});
    }

    // An entry always follows the previous entry of its own origin.
    reader_.origins_[origin_index].context.advance_to({id.origin, id.number - 1});
  }

  /// Reads the entry's metadata. The returned view is valid until the next call.
  std::string_view read_metadata() {
    auto& words = reader_.last_metadata_;
    const auto size = in_.varint();
    if (size > sizeof words) return in_.bytes(size);
    const auto changed_words = in_.varint();
    in_.require(static_cast<std::size_t>(std::bit_width(changed_words)) <= word_count(size));
    for_each_set_bit(changed_words, [&](std::size_t i) { words[i] = in_.fixed64(); });
    return {reinterpret_cast<const char*>(words.data()), size};
  }

  change read_change(const dot& entry_id) {
    const auto flags = in_.byte();
    change decoded{
        static_cast<change_kind>(flags & kind_bits), {}, {}, {}, (flags & resolves_bit) != 0};
    in_.require((flags & ~(kind_bits | base_bits | resolves_bit)) == 0 &&
                decoded.kind <= change_kind::base_vector);
    if (has_key(decoded.kind)) decoded.key = in_.text();
    if (has_value(decoded.kind)) decoded.value = in_.text();

    switch (flags & base_bits) {
      case no_base: break;
      case same_origin_base: {
        const auto distance = in_.varint();
        in_.require(distance < entry_id.number);
        decoded.base = {entry_id.origin, entry_id.number - distance};
        break;
      }
      case other_origin_base: {
        const auto index = read_origin();
        const auto number = in_.varint();
        in_.require(number > 0 && number <= dot_number_max);
        if (in_.ok()) decoded.base = {reader_.origins_[index].origin, number};
        break;
      }
      default: in_.require(false);
    }
    return decoded;
  }

  entry_batch_reader& reader_;
  varint_reader in_;
};

const base_vector_set& entry_batch_reader::no_base_vectors() {
  static const auto& none = *new base_vector_set{};
  return none;
}

result<bool> entry_batch_reader::next(entry& out) {
  // The format version precedes the first entry.
  if (!format_checked_) {
    if (remaining_.empty()) return failure{errc::corrupted, "entry batch has no header"};
    const auto format = static_cast<unsigned char>(remaining_.front());
    if (format != batch_format_version)
      return failure{errc::newer_format, "entry batch has unsupported format version " +
                                             std::to_string(format) + "; upgrade this program"};
    remaining_.remove_prefix(1);
    format_checked_ = true;
  }

  if (remaining_.empty()) return false;
  const bool is_valid = parser{*this}.read(out);
  if (!is_valid) return failure{errc::corrupted, "entry batch contains a malformed entry"};
  return true;
}

}  // namespace understudy::crdt
