#pragma once
/// Entries: what one request changed at the replica that executed it, and what that replica had
/// applied before. They travel and lie in logs in bundles: several behind one another, each told by
/// its difference to those before it in the same bundle (a dozen bytes beside key and value). What
/// the first one had seen is told by its difference to a landmark, once there is one.
///
/// Keys, values and names are views: of whoever made the entry, or of the bundle's bytes.
/// Errors: what a bundle says is checked, since it comes from peers and disks.

#include "runtime/error.hpp"
#include "runtime/versions/numbers.hpp"
#include "runtime/versions/stamp.hpp"
#include "runtime/versions/vector.hpp"

#include <array>
#include <string>
#include <string_view>
#include <vector>

namespace us::versions {

/// `clear`: every record; it has neither key nor value. `merge`: of a record whose parts merge by
/// themselves; the value is a cells_change. `landmark`: no record; others tell from now on what
/// they had seen by their difference to this entry.
enum class change_kind : unsigned char { put, erase, clear, merge, landmark };

struct change {
  change_kind kind = change_kind::put;
  std::string_view key;
  std::string_view value;
  /// The version that the handler was shown; none: there was no record.
  dot base;
  /// The handler was shown all versions that this takes, or one that was merged of them: it builds
  /// on each, not only on its base.
  bool settles = false;
};

struct entry {
  dot id;                 ///< its origin, and which of its entries it is: 1, 2, 3, ...
  versions::stamp stamp;  ///< larger than those of all that it had seen
  std::string_view node;  ///< its origin's name: of equal stamps the higher name is the newer
  /// All that had been applied when its handler was given the records: of its own origin the entry
  /// before it, always.
  vector seen;
  std::vector<change> changes;  ///< in order: a later one replaces what an earlier one did
  std::string notes;            ///< the pattern's own: replies, requests for the loss journal
  /// As read: a landmark that its reader does not know; `seen` has only what is beyond it.
  dot lacks = {};

  bool is_landmark() const {
    return !changes.empty() && changes.front().kind == change_kind::landmark;
  }
  /// Whether it replaces that version: its handler was given it, or it is of this same entry.
  bool takes(const dot& of) const { return of == id || seen.covers(of); }
};

constexpr std::size_t node_name_bytes_max = 255;

/// What the next notes are compared with. Longer notes are always written whole.
using notes_words = std::array<std::uint64_t, 64>;

class bundle_writer {
 public:
  /// A bundle that begins at the end of `to`, which stays as it is but for what add() appends.
  explicit bundle_writer(std::string& to) : out_(to) {}
  /// Entries of one origin in their order; those of several may be mixed.
  void add(const entry& next);

 private:
  struct origin_state {
    origin_id origin;
    std::uint64_t number = 0;  ///< of its last entry in this bundle; 0: it has none yet
    vector seen;
  };
  std::size_t put_origin(origin_id origin);
  void put_landmark(std::size_t writer, const landmark_ptr& base);
  void put_seen(std::size_t writer, const entry& next);
  void put_change(const change& next, const dot& of);
  void put_notes(std::string_view next);

  number_writer out_;
  std::vector<origin_state> origins_;
  versions::stamp stamp_;
  notes_words notes_{};
};

class bundle_reader {
 public:
  /// `known`: outlives this.
  explicit bundle_reader(std::string_view bundle, const landmarks& known = no_landmarks())
      : left_(bundle), known_(known) {}
  /// Reads the next entry into `into`, whose memory is used again; false: there are no more.
  /// Errors: corrupted, newer_format. What was read before them is sound.
  result<bool> next(entry& into);

 private:
  struct origin_state {
    origin_id origin;
    std::string_view node;
    std::uint64_t number = 0;
    vector seen;
    dot lacks;
  };
  class parser;
  static const landmarks& no_landmarks();

  std::string_view left_;
  const landmarks& known_;
  bool format_checked_ = false;
  std::vector<origin_state> origins_;
  versions::stamp stamp_;
  notes_words notes_{};
};

}  // namespace us::versions
