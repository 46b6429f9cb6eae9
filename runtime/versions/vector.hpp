#pragma once
/// Who wrote an entry, and what has been applied somewhere: the version vector.
///
/// Each start of a replica that takes writes is an origin: a random number. It numbers its entries
/// 1, 2, 3, ..., and they are applied in that order, so one number for each origin says all.
///
/// Over the years there are thousands of origins, and all but a few have ended. So vectors share
/// what a landmark covers, and each holds only what is beyond it: that much is copied, compared and
/// sent. What a vector covers stays exact: nothing is forgotten, and an entry that an old copy of a
/// disk brings back is known for what it is.

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace us::versions {

/// 64 random bits, never 0. One that two starts share makes their entries one: draw it anew at the
/// first write after a start, and after every doubt about the disk.
struct origin_id {
  std::uint64_t value = 0;

  constexpr bool none() const { return value == 0; }
  friend constexpr auto operator<=>(const origin_id&, const origin_id&) = default;
};

/// An entry, and with it each version that it wrote. Number 0: none.
struct dot {
  origin_id origin;
  std::uint64_t number = 0;

  constexpr bool none() const { return number == 0; }
  friend constexpr auto operator<=>(const dot&, const dot&) = default;
};

/// Larger numbers do not occur: a record keeps them in 48 bits.
constexpr std::uint64_t number_max = (std::uint64_t{1} << 48) - 1;

/// An entry by which others say what they had seen: all that its writer had applied, and itself.
struct landmark {
  dot at;
  std::vector<dot> last;  ///< of each origin, by origin
};
using landmark_ptr = std::shared_ptr<const landmark>;

class vector {
 public:
  vector() = default;
  /// All that the landmark covers.
  explicit vector(landmark_ptr base) : base_(std::move(base)) {}

  /// The number of the last entry of an origin; 0: none.
  std::uint64_t operator[](origin_id origin) const {
    const auto at = find_in(last_, origin);
    return at != last_.end() ? at->number : base_ == nullptr ? 0 : number_in(base_->last, origin);
  }
  bool covers(const dot& entry) const { return (*this)[entry.origin] >= entry.number; }
  bool covers(const vector& other) const;
  /// Adds an entry with all of its origin before it.
  void cover(const dot& entry) {
    const auto at = find_in(last_, entry.origin);
    if (at == last_.end()) return add(entry);
    at->number = std::max(at->number, entry.number);
  }
  /// Adds what the other covers.
  void merge(const vector& other);
  /// Leaves what the other covers, too.
  void meet(const vector& other);
  /// The origins of which this has more than the other, with the numbers here. Merged into the
  /// other it makes that cover this one.
  vector beyond(const vector& other) const;

  /// Null: it holds all by itself.
  const landmark_ptr& base() const { return base_; }
  /// How many origins it holds beyond its base.
  std::size_t loose() const { return last_.size(); }
  /// Says the same by what is beyond that. No effect unless this covers all of it.
  void rebase(const landmark_ptr& base);

  bool empty() const { return last_.empty() && base_ == nullptr; }
  /// The last entry of each origin, by origin.
  std::vector<dot> dots() const;
  friend bool operator==(const vector& one, const vector& other) {
    return one.base_ == other.base_ ? one.last_ == other.last_ : one.dots() == other.dots();
  }

  /// Without landmarks: about 10 bytes an origin.
  void encode(std::string& to) const;
  /// Takes what encode() wrote off the front of `from`. nullopt: malformed. Needs no more memory
  /// than twice the bytes that are there, whatever these say.
  static std::optional<vector> decode(std::string_view& from);
  /// Whether two encoded vectors name the same origins, and `later` covers `earlier`. Allocates
  /// nothing. False if one is malformed.
  static bool continues(std::string_view earlier, std::string_view later);

 private:
  /// The place of an origin in `all`, or its end. Most vectors have a few origins, and each entry
  /// asks a dozen times.
  template <class Dots>
  static auto find_in(Dots& all, origin_id origin) -> decltype(all.begin()) {
    constexpr std::size_t few = 8;
    auto at = all.begin();
    if (all.size() > few) at += below(all, origin);
    while (at != all.end() && at->origin.value < origin.value) ++at;
    return at != all.end() && at->origin == origin ? at : all.end();
  }
  /// How many origins of `all` are lower.
  static std::ptrdiff_t below(const std::vector<dot>& all, origin_id origin);
  /// 0: none.
  static std::uint64_t number_in(const std::vector<dot>& all, origin_id origin);
  /// As cover(), for an origin that is not in last_.
  void add(const dot& entry);

  landmark_ptr base_;
  std::vector<dot> last_;  ///< beyond base_, by origin; no number is 0
};

/// The landmarks that a replica has applied. Forgets the oldest: entries that go by them are on all
/// disks then, unless a node was away for thousands of restarts.
class landmarks {
 public:
  static constexpr std::size_t most = 64;

  void add(landmark_ptr next);
  /// Null: it was not applied, or is forgotten.
  landmark_ptr find(const dot& at) const;
  /// The one that new entries go by, the same at all who have applied the same; null: none.
  landmark_ptr best() const;

  bool empty() const { return all_.empty(); }
  void encode(std::string& to) const;
  /// Takes what encode() wrote off the front of `from`. nullopt: malformed.
  static std::optional<landmarks> decode(std::string_view& from);
  /// Adds what the others are beside these.
  void merge(const landmarks& others);

 private:
  std::deque<landmark_ptr> all_;  ///< in the order in which they were applied
};

}  // namespace us::versions
