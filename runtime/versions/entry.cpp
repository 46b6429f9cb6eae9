#include "runtime/versions/entry.hpp"

#include "runtime/ensure.hpp"
#include "runtime/versions/numbers.hpp"

#include <algorithm>
#include <bit>

// Encoding of a bundle: the format version (1 byte), then the entries. An origin is encoded as its
// position, from 1, among the origins that the bundle has named so far. Position 0 introduces a new
// origin, whose 8 bytes follow. Each entry consists of:
//
// - The origin. The origin's first entry in the bundle adds the node name and 1 byte that says
//   whether `seen` is relative to a landmark. If so, the landmark's origin and number follow.
// - The number, minus the number of the origin's previous entry in the bundle, minus 1.
// - The stamp, minus the stamp of the previous entry in the bundle (zigzag encoding).
// - `seen`, as a delta to the origin's previous entry or to the landmark: a count, then pairs of an
//   origin and an increment. The entry's own origin is omitted.
// - The count of changes. Each change has 1 byte (kind, form of the base, `settles`), then the key,
//   the value and the base.
// - The notes, delta-encoded: their length, a bit mask of the 8-byte words that differ from the
//   previous notes (initially zeros), then those words. Notes over 512 bytes follow their length
//   verbatim.

namespace us::versions {
namespace {

constexpr unsigned char bundle_format_version = 1;

constexpr std::size_t words_of(std::size_t bytes) {
  return (bytes + sizeof(std::uint64_t) - 1) / sizeof(std::uint64_t);
}

enum base_form : unsigned char { no_base = 0, own_base = 0x10, other_base = 0x20 };
constexpr unsigned char kind_bits = 0x0f;
constexpr unsigned char base_bits = 0x30;
constexpr unsigned char settles_bit = 0x40;

bool has_key(change_kind kind) {
  return kind != change_kind::clear && kind != change_kind::landmark;
}
bool has_value(change_kind kind) {
  return kind == change_kind::put || kind == change_kind::merge;
}

/// f(position) for each bit that is set, the lowest first.
template <class F>
void each_bit(std::uint64_t bits, F&& f) {
  for (; bits != 0; bits &= bits - 1) f(static_cast<std::size_t>(std::countr_zero(bits)));
}

template <class Origins>
std::size_t place_of(const Origins& origins, origin_id origin) {
  std::size_t at = 0;
  while (at < origins.size() && origins[at].origin != origin) ++at;
  return at;
}

}  // namespace

std::size_t bundle_writer::put_origin(origin_id origin) {
  const auto at = place_of(origins_, origin);
  if (at < origins_.size()) {
    out_.number(at + 1);
  } else {
    out_.number(0);
    out_.fixed(origin.value);
    origins_.push_back({origin, 0, {}});
  }
  return at;
}

[[gnu::flatten]] void bundle_writer::add(const entry& next) {
  ensure(next.id.number > 0 && next.id.number <= number_max, next.id.number);
  ensure(next.seen[next.id.origin] == next.id.number - 1, next.id.number);
  if (origins_.empty()) out_.byte(bundle_format_version);
  const auto writer = put_origin(next.id.origin);
  const auto before = origins_[writer].number;
  ensure(before < next.id.number, before, next.id.number);
  if (before == 0) {
    out_.text(next.node.substr(0, node_name_bytes_max));
    put_landmark(writer, next.seen.base());
  }
  out_.number(next.id.number - before - 1);
  out_.signed_number(static_cast<std::int64_t>(next.stamp.value - stamp_.value));
  stamp_ = next.stamp;
  put_seen(writer, next);
  out_.number(next.changes.size());
  for (const auto& each : next.changes) put_change(each, next.id);
  put_notes(next.notes);
  out_.flush();
  origins_[writer].number = next.id.number;
}

void bundle_writer::put_landmark(std::size_t writer, const landmark_ptr& base) {
  out_.byte(base == nullptr ? 0 : 1);
  if (base == nullptr) return;
  put_origin(base->at.origin);
  out_.number(base->at.number);
  origins_[writer].seen = vector{base};
}

void bundle_writer::put_seen(std::size_t writer, const entry& next) {
  if (origins_[writer].seen.covers(next.seen)) {
    out_.number(0);
  } else {
    auto more = next.seen.beyond(origins_[writer].seen).dots();
    std::erase_if(more, [&](const dot& each) { return each.origin == next.id.origin; });
    out_.number(more.size());
    for (const auto& each : more) {
      put_origin(each.origin);
      out_.number(each.number - origins_[writer].seen[each.origin]);
    }
    origins_[writer].seen.merge(next.seen);
  }
  origins_[writer].seen.cover(next.id);  // the next entry has seen this one
}

void bundle_writer::put_change(const change& next, const dot& of) {
  const auto form = next.base.none()                ? no_base
                    : next.base.origin == of.origin ? own_base
                                                    : other_base;
  out_.byte(static_cast<unsigned char>(static_cast<unsigned char>(next.kind) | form |
                                       (next.settles ? settles_bit : 0)));
  if (has_key(next.kind)) out_.text(next.key);
  if (has_value(next.kind)) out_.text(next.value);
  if (form == other_base) put_origin(next.base.origin);
  if (form == other_base) out_.number(next.base.number);
  if (form == own_base) out_.number(of.number - next.base.number);
}

void bundle_writer::put_notes(std::string_view next) {
  if (next.size() > sizeof notes_) return out_.text(next);
  const auto count = words_of(next.size());
  notes_words words;
  if (count > 0) words[count - 1] = 0;
  next.copy(reinterpret_cast<char*>(words.data()), next.size());
  std::uint64_t differ = 0;
  for (auto i = count; i-- > 0;) differ = 2 * differ + (words[i] != notes_[i] ? 1 : 0);
  out_.number(next.size());
  out_.number(differ);
  each_bit(differ, [&](std::size_t i) { out_.fixed(notes_[i] = words[i]); });
}

/// Reads one entry; what is malformed shows in number_reader::sound().
class bundle_reader::parser {
 public:
  explicit parser(bundle_reader& bundle) : bundle_(bundle), in_(bundle.left_) {}

  [[gnu::flatten]] bool read(entry& into) {
    const auto writer = origin();
    if (!in_.sound()) return false;
    if (bundle_.origins_[writer].number == 0) {
      bundle_.origins_[writer].node = in_.text();
      in_.insist(bundle_.origins_[writer].node.size() <= node_name_bytes_max);
      read_landmark(writer);
    }
    if (!in_.sound()) return false;
    into.id = {bundle_.origins_[writer].origin,
               bounded(bundle_.origins_[writer].number + 1, in_.number())};
    into.stamp =
        bundle_.stamp_ = {bundle_.stamp_.value + static_cast<std::uint64_t>(in_.signed_number())};
    read_seen(writer, into.id);
    into.changes.clear();
    const auto changes = in_.number();
    for (std::uint64_t i = 0; i < changes && in_.sound(); ++i) into.changes.push_back(one(into.id));
    into.notes = notes();
    into.node = bundle_.origins_[writer].node;
    into.seen = bundle_.origins_[writer].seen;
    into.lacks = bundle_.origins_[writer].lacks;
    bundle_.origins_[writer].number = into.id.number;
    return in_.sound();
  }

 private:
  std::uint64_t bounded(std::uint64_t from, std::uint64_t more) {
    in_.insist(more <= number_max && from + more <= number_max);
    return from + more;
  }
  std::size_t origin() {
    auto& known = bundle_.origins_;
    const auto place = in_.number();
    in_.insist(place <= known.size());
    if (place > 0 || !in_.sound()) return place - 1;
    const origin_id named{in_.fixed()};
    in_.insist(!named.none() && place_of(known, named) == known.size());
    known.push_back({named, {}, 0, {}, {}});
    return known.size() - 1;
  }
  void read_landmark(std::size_t writer) {
    const auto given = in_.byte();
    in_.insist(given <= 1);
    if (given == 0 || !in_.sound()) return;
    const auto place = origin();
    const auto number = in_.number();
    in_.insist(number > 0 && number <= number_max);
    if (!in_.sound()) return;
    const dot at{bundle_.origins_[place].origin, number};
    if (auto known = bundle_.known_.find(at))
      bundle_.origins_[writer].seen = vector{std::move(known)};
    else
      bundle_.origins_[writer].lacks = at;
  }
  void read_seen(std::size_t writer, const dot& id) {
    const auto count = in_.number();
    for (std::uint64_t i = 0; i < count && in_.sound(); ++i) {
      const auto other = origin();
      const auto more = in_.number();
      if (!in_.sound()) return;
      const auto of = bundle_.origins_[other].origin;
      auto& seen = bundle_.origins_[writer].seen;
      in_.insist(more > 0 && of != id.origin);
      seen.cover({of, bounded(seen[of], more)});
    }
    bundle_.origins_[writer].seen.cover({id.origin, id.number - 1});
  }
  /// Valid until the next ones are read.
  std::string_view notes() {
    auto& words = bundle_.notes_;
    const auto size = in_.number();
    if (size > sizeof words) return in_.bytes(size);
    const auto differ = in_.number();
    in_.insist(static_cast<std::size_t>(std::bit_width(differ)) <= words_of(size));
    each_bit(differ, [&](std::size_t i) { words[i] = in_.fixed(); });
    return {reinterpret_cast<const char*>(words.data()), size};
  }
  change one(const dot& of) {
    const auto head = in_.byte();
    change read{static_cast<change_kind>(head & kind_bits), {}, {}, {}, (head & settles_bit) != 0};
    in_.insist((head & ~(kind_bits | base_bits | settles_bit)) == 0 &&
               read.kind <= change_kind::landmark);
    if (has_key(read.kind)) read.key = in_.text();
    if (has_value(read.kind)) read.value = in_.text();
    switch (head & base_bits) {
      case no_base: break;
      case own_base: {
        const auto back = in_.number();
        in_.insist(back < of.number);
        read.base = {of.origin, of.number - back};
        break;
      }
      case other_base: {
        const auto place = origin();
        const auto number = in_.number();
        in_.insist(number > 0 && number <= number_max);
        if (in_.sound()) read.base = {bundle_.origins_[place].origin, number};
        break;
      }
      default: in_.insist(false);
    }
    return read;
  }

  bundle_reader& bundle_;
  number_reader in_;
};

const landmarks& bundle_reader::no_landmarks() {
  static const landmarks none;
  return none;
}

result<bool> bundle_reader::next(entry& into) {
  if (!format_checked_) {
    if (left_.empty()) return failure{errc::corrupted, "a bundle of entries has no head"};
    const auto format = static_cast<unsigned char>(left_.front());
    if (format != bundle_format_version)
      return failure{errc::newer_format, "a bundle of entries has format " +
                                             std::to_string(format) +
                                             ", which this program does not know"};
    left_.remove_prefix(1);
    format_checked_ = true;
  }
  if (left_.empty()) return false;
  if (parser{*this}.read(into)) return true;
  return failure{errc::corrupted, "an entry in a bundle is malformed"};
}

}  // namespace us::versions
