#pragma once
/// Entries: what one request changed at the replica that executed it, and what that replica had
/// applied before. They travel and lie in logs in bundles: several behind one another, each told by
/// its difference to those before it in the same bundle (a dozen bytes beside key and value). What
/// the first one had seen is told by its difference to a landmark, once there is one.
///
/// Keys, values and names are views: of whoever made the entry, or of the bundle's bytes.
/// Errors: what a bundle says is checked, since it comes from peers and disks.

#include <understudy/error.hpp>

#include "runtime/crdt/hybrid_clock.hpp"
#include "runtime/crdt/varint.hpp"
#include "runtime/crdt/version_vector.hpp"

#include <array>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// `clear`: every record; it has neither key nor value. `merge`: of a record whose parts merge by
/// themselves; the value is a cells_change. `landmark`: no record; others tell from now on what
/// they had seen by their difference to this entry.
enum class change_kind : unsigned char { put, erase, clear, merge, base_vector };

struct change {
  change_kind kind = change_kind::put;
  std::string_view key;
  std::string_view value;
  /// The version that the handler was shown; none: there was no record.
  dot base;
  /// The handler was shown all versions that this takes, or one that was merged of them: it builds
  /// on each, not only on its base.
  bool resolves_siblings = false;
};

struct entry {
  dot id;                         ///< its origin, and which of its entries it is: 1, 2, 3, ...
  crdt::hlc_timestamp timestamp;  ///< larger than those of all that it had seen
  std::string_view node;  ///< its origin's name: of equal stamps the higher name is the newer
  /// All that had been applied when its handler was given the records: of its own origin the entry
  /// before it, always.
  version_vector context;
  std::vector<change> changes;  ///< in order: a later one replaces what an earlier one did
  std::string metadata;         ///< the pattern's own: replies, requests for the loss journal
  /// As read: a landmark that its reader does not know; `seen` has only what is beyond it.
  dot missing_base = {};

  bool is_base_vector() const {
    return !changes.empty() && changes.front().kind == change_kind::base_vector;
  }
  /// Whether it replaces that version: its handler was given it, or it is of this same entry.
  bool supersedes(const dot& version_id) const {
    return version_id == id || context.covers(version_id);
  }
};

constexpr std::size_t node_name_bytes_max = 255;

/// What the next notes are compared with. Longer notes are always written whole.
using metadata_words = std::array<std::uint64_t, 64>;

class entry_batch_writer {
 public:
  /// A bundle that begins at the end of `to`, which stays as it is but for what add() appends.
  explicit entry_batch_writer(std::string& out) : out_(out) {}
  /// Entries of one origin in their order; those of several may be mixed.
  void add(const entry& source);

 private:
  struct origin_state {
    origin_id origin;
    std::uint64_t number = 0;  ///< of its last entry in this bundle; 0: it has none yet
    version_vector context;
  };
  std::size_t put_origin(origin_id origin);
  void put_base_vector(std::size_t origin_index, const base_vector_ptr& base);
  void put_context(std::size_t origin_index, const entry& source);
  void put_change(const change& record_change, const dot& entry_id);
  void put_metadata(std::string_view metadata);

  varint_writer out_;
  std::vector<origin_state> origins_;
  crdt::hlc_timestamp last_timestamp_;
  metadata_words last_metadata_{};
};

class entry_batch_reader {
 public:
  /// `known`: outlives this.
  explicit entry_batch_reader(std::string_view batch,
                              const base_vector_set& bases = no_base_vectors())
      : remaining_(batch), base_vectors_(bases) {}
  /// Reads the next entry into `into`, whose memory is used again; false: there are no more.
  /// Errors: corrupted, newer_format. What was read before them is sound.
  result<bool> next(entry& out);

 private:
  struct origin_state {
    origin_id origin;
    std::string_view node;
    std::uint64_t number = 0;
    version_vector context;
    dot missing_base;
  };
  class parser;
  static const base_vector_set& no_base_vectors();

  std::string_view remaining_;
  const base_vector_set& base_vectors_;
  bool format_checked_ = false;
  std::vector<origin_state> origins_;
  crdt::hlc_timestamp last_timestamp_;
  metadata_words last_metadata_{};
};

}  // namespace understudy::crdt
