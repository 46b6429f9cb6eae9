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

namespace understudy::crdt {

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
constexpr std::uint64_t dot_number_max = (std::uint64_t{1} << 48) - 1;

/// An entry by which others say what they had seen: all that its writer had applied, and itself.
struct base_vector {
  dot id;
  std::vector<dot> dots;  ///< of each origin, by origin
};
using base_vector_ptr = std::shared_ptr<const base_vector>;

class version_vector {
 public:
  version_vector() = default;
  /// All that the landmark covers.
  explicit version_vector(base_vector_ptr base) : base_(std::move(base)) {}

  /// The number of the last entry of an origin; 0: none.
  std::uint64_t operator[](origin_id origin) const {
    const auto it = find_origin(delta_, origin);
    return it != delta_.end() ? it->number : base_ == nullptr ? 0 : number_of(base_->dots, origin);
  }
  bool covers(const dot& entry) const { return (*this)[entry.origin] >= entry.number; }
  bool covers(const version_vector& other) const;
  /// Adds an entry with all of its origin before it.
  void advance_to(const dot& entry) {
    const auto it = find_origin(delta_, entry.origin);
    if (it == delta_.end()) return insert_origin(entry);
    it->number = std::max(it->number, entry.number);
  }
  /// Adds what the other covers.
  void merge(const version_vector& other);
  /// Leaves what the other covers, too.
  void intersect(const version_vector& other);
  /// The origins of which this has more than the other, with the numbers here. Merged into the
  /// other it makes that cover this one.
  version_vector difference(const version_vector& other) const;

  /// Null: it holds all by itself.
  const base_vector_ptr& base() const { return base_; }
  /// How many origins it holds beyond its base.
  std::size_t delta_size() const { return delta_.size(); }
  /// Says the same by what is beyond that. No effect unless this covers all of it.
  void rebase(const base_vector_ptr& base);

  bool empty() const { return delta_.empty() && base_ == nullptr; }
  /// The last entry of each origin, by origin.
  std::vector<dot> dots() const;
  friend bool operator==(const version_vector& left, const version_vector& other) {
    return left.base_ == other.base_ ? left.delta_ == other.delta_ : left.dots() == other.dots();
  }

  /// Without landmarks: about 10 bytes an origin.
  void encode(std::string& out) const;
  /// Takes what encode() wrote off the front of `from`. nullopt: malformed. Needs no more memory
  /// than twice the bytes that are there, whatever these say.
  static std::optional<version_vector> decode(std::string_view& input);
  /// Whether two encoded vectors name the same origins, and `later` covers `earlier`. Allocates
  /// nothing. False if one is malformed.
  static bool is_successor(std::string_view earlier, std::string_view later);

 private:
  /// The place of an origin in `all`, or its end. Most vectors have a few origins, and each entry
  /// asks a dozen times.
  template <class Dots>
  static auto find_origin(Dots& sorted_dots, origin_id origin) -> decltype(sorted_dots.begin()) {
    constexpr std::size_t linear_search_max = 8;
    auto it = sorted_dots.begin();
    if (sorted_dots.size() > linear_search_max) it += lower_bound_index(sorted_dots, origin);
    while (it != sorted_dots.end() && it->origin.value < origin.value) ++it;
    return it != sorted_dots.end() && it->origin == origin ? it : sorted_dots.end();
  }
  /// How many origins of `all` are lower.
  static std::ptrdiff_t lower_bound_index(const std::vector<dot>& sorted_dots, origin_id origin);
  /// 0: none.
  static std::uint64_t number_of(const std::vector<dot>& sorted_dots, origin_id origin);
  /// As cover(), for an origin that is not in last_.
  void insert_origin(const dot& entry);

  base_vector_ptr base_;
  std::vector<dot> delta_;  ///< beyond base_, by origin; no number is 0
};

/// The landmarks that a replica has applied. Forgets the oldest: entries that go by them are on all
/// disks then, unless a node was away for thousands of restarts.
class base_vector_set {
 public:
  static constexpr std::size_t size_max = 64;

  void add(base_vector_ptr next);
  /// Null: it was not applied, or is forgotten.
  base_vector_ptr find(const dot& id) const;
  /// The one that new entries go by, the same at all who have applied the same; null: none.
  base_vector_ptr preferred() const;

  bool empty() const { return vectors_.empty(); }
  void encode(std::string& out) const;
  /// Takes what encode() wrote off the front of `from`. nullopt: malformed.
  static std::optional<base_vector_set> decode(std::string_view& input);
  /// Adds what the others are beside these.
  void merge(const base_vector_set& others);

 private:
  std::deque<base_vector_ptr> vectors_;  ///< in the order in which they were applied
};

}  // namespace understudy::crdt
