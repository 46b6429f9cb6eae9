#pragma once
/// Version vectors, which describe the set of entries that a replica has applied under multi-writer
/// replication.
///
/// An origin is the random id under which a replica writes. A replica takes a new origin when it
/// restarts. Each origin numbers its entries 1, 2, 3, and so on. Replicas apply the entries in that
/// order, so one number per origin describes the applied set exactly.
///
/// Over the years, a partition accumulates thousands of origins, of which only a few still write.
/// Version vectors therefore share an immutable base vector, and each version vector stores only
/// its delta to the base. Only the delta is normally copied, compared and sent. No origin is ever
/// pruned, so an old entry that reappears from a restored backup is still recognized.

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

/// Identifies one incarnation of a writing replica: 64 random bits, never 0. If two incarnations
/// shared an origin, their different entries would have equal ids. A replica must therefore draw a
/// new origin at the first write after a start, and whenever its disk may have been rolled back.
struct origin_id {
  std::uint64_t value = 0;

  constexpr bool none() const { return value == 0; }
  friend constexpr auto operator<=>(const origin_id&, const origin_id&) = default;
};

/// Identifies an entry, and every version that the entry wrote, by origin and sequence number.
/// Number 0 means no entry.
struct dot {
  origin_id origin;
  std::uint64_t number = 0;

  constexpr bool none() const { return number == 0; }
  friend constexpr auto operator<=>(const dot&, const dot&) = default;
};

/// The largest number that a writer can give a log entry. Stored records have 48 bits for the
/// number.
constexpr std::uint64_t dot_number_max = (std::uint64_t{1} << 48) - 1;

/// A shared version vector against which other version vectors are delta-encoded. The log entry
/// `id` declares the base vector, which covers that entry and all entries that its writer had
/// applied before.
struct base_vector {
  dot id;
  /// For each origin (writer), the last log entry that this base vector covers. Sorted by origin.
  std::vector<dot> dots;
};
using base_vector_ptr = std::shared_ptr<const base_vector>;

class version_vector {
 public:
  version_vector() = default;
  /// Creates a version vector that covers exactly the entries of `base`.
  explicit version_vector(base_vector_ptr base) : base_(std::move(base)) {}

  /// Returns the number of the last log entry of the writer `origin` that this vector covers, or 0
  /// if the vector covers no entry of that writer.
  std::uint64_t operator[](origin_id origin) const {
    const auto it = find_origin(delta_, origin);
    if (it != delta_.end()) return it->number;
    return base_ == nullptr ? 0 : number_of(base_->dots, origin);
  }
  bool covers(const dot& entry) const { return (*this)[entry.origin] >= entry.number; }
  bool covers(const version_vector& other) const;
  /// Extends this vector to cover `entry` and all earlier entries of the same origin.
  void advance_to(const dot& entry) {
    const auto it = find_origin(delta_, entry.origin);
    if (it == delta_.end())
      insert_origin(entry);
    else
      it->number = std::max(it->number, entry.number);
  }
  /// Sets this vector to the pointwise maximum of both vectors.
  void merge(const version_vector& other);
  /// Sets this vector to the pointwise minimum of both vectors.
  void intersect(const version_vector& other);
  /// Returns the components of this vector that are greater than in `other`. Merging the result
  /// into `other` makes `other` cover this vector.
  version_vector difference(const version_vector& other) const;

  /// Returns the shared base vector, or null if this vector stores all origins itself.
  const base_vector_ptr& base() const { return base_; }
  /// Returns the number of origins that this vector stores in addition to the base vector.
  std::size_t delta_size() const { return delta_.size(); }
  /// Re-expresses this vector as a delta to `base`, without changing the covered entries. Does
  /// nothing unless this vector covers `base`.
  void rebase(const base_vector_ptr& base);

  bool empty() const { return delta_.empty() && base_ == nullptr; }
  /// Returns the last covered entry of each origin, sorted by origin.
  std::vector<dot> dots() const;
  friend bool operator==(const version_vector& left, const version_vector& other) {
    return left.base_ == other.base_ ? left.delta_ == other.delta_ : left.dots() == other.dots();
  }

  /// Appends the full vector to `out`, without reference to a base vector. Takes about 10 bytes per
  /// origin.
  void encode(std::string& out) const;
  /// Decodes the output of encode() from the front of `input`, and advances `input`. Returns
  /// nullopt if the input is malformed. Allocates at most twice the size of the input, whatever
  /// count the input declares.
  static std::optional<version_vector> decode(std::string_view& input);
  /// Returns true if two encoded vectors have the same origins and `later` covers `earlier`.
  /// Returns false if either vector is malformed. Does not allocate.
  static bool is_successor(std::string_view earlier, std::string_view later);

 private:
  /// Returns an iterator to the origin's dot, or end() if the origin is absent. Uses linear search
  /// for small vectors, because most vectors have few origins and each entry causes about a dozen
  /// lookups.
  template <class Dots>
  static auto find_origin(Dots& sorted_dots, origin_id origin) -> decltype(sorted_dots.begin()) {
    constexpr std::size_t linear_search_max = 8;
    auto it = sorted_dots.begin();
    if (sorted_dots.size() > linear_search_max) it += lower_bound_index(sorted_dots, origin);
    while (it != sorted_dots.end() && it->origin.value < origin.value) ++it;
    return it != sorted_dots.end() && it->origin == origin ? it : sorted_dots.end();
  }
  /// Returns the number of dots whose origin is less than `origin`.
  static std::ptrdiff_t lower_bound_index(const std::vector<dot>& sorted_dots, origin_id origin);
  /// Returns the entry number of `origin` in `sorted_dots`, or 0 if the origin is absent.
  static std::uint64_t number_of(const std::vector<dot>& sorted_dots, origin_id origin);
  /// Implements advance_to() for an origin that is not yet in delta_.
  void insert_origin(const dot& entry);

  base_vector_ptr base_;
  /// For each origin (writer) whose last covered log entry is newer than in base_, the id of that
  /// entry. Sorted by origin. No entry number is 0.
  std::vector<dot> delta_;
};

/// The most recent base vectors that a replica has applied. A base vector is a shared version
/// vector against which the causal contexts of log entries are delta-encoded. When the set is full,
/// the oldest base vector is evicted. By then, all replicas have stored the entries that refer to
/// that base vector, unless a node was absent for thousands of restarts.
class base_vector_set {
 public:
  static constexpr std::size_t size_max = 64;

  void add(base_vector_ptr next);
  /// Returns the base vector that entry `id` defined, or null if that entry was not applied or the
  /// base vector was evicted.
  base_vector_ptr find(const dot& id) const;
  /// Returns the base vector that new entries should refer to, or null if the set is empty.
  /// Replicas with equal sets choose the same base vector.
  base_vector_ptr preferred() const;

  void encode(std::string& out) const;
  /// Decodes the output of encode() from the front of `input`, and advances `input`. Returns
  /// nullopt if the input is malformed.
  static std::optional<base_vector_set> decode(std::string_view& input);
  /// Adds the base vectors of `others` that this set lacks.
  void merge(const base_vector_set& others);

 private:
  /// The base vectors, in the order in which this replica applied them.
  std::deque<base_vector_ptr> vectors_;
};

}  // namespace understudy::crdt
