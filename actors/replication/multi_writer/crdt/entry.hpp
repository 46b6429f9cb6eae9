#pragma once
/// The log entries of multi-writer replication, and their encoding. An entry holds the changes of
/// one request and the request's causal context: the version vector that the executing replica had
/// applied.
///
/// Entries are sent and logged in batches. Each entry is delta-encoded against the earlier entries
/// of the batch, which leaves about a dozen bytes of overhead besides key and value. The first
/// entry of each origin (writing replica) in a batch has no earlier context to refer to. That
/// entry's context is encoded against a base vector if one exists. A base vector is a version
/// vector that the replicas share for this purpose (see version_vector.hpp).
///
/// Keys, values and node names are views, either into memory of the entry's creator or into the
/// encoded batch. Batches come from peers and disks, so the reader validates all input.

#include <understudy/error.hpp>

#include "actors/replication/multi_writer/crdt/hybrid_clock.hpp"
#include "actors/replication/multi_writer/crdt/varint.hpp"
#include "actors/replication/multi_writer/crdt/version_vector.hpp"

#include <array>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// The operation of a change. Besides `put` and `erase` of one record, there are:
/// - `clear` erases all records, and has neither key nor value.
/// - `merge` changes a record whose parts merge independently. The value is an encoded cell_delta.
/// - `base_vector` changes no record. The change declares the entry's context as a base vector,
///   relative to which later entries encode their contexts.
enum class change_kind : unsigned char { put, erase, clear, merge, base_vector };

struct change {
  change_kind kind = change_kind::put;
  std::string_view key;
  std::string_view value;
  /// Id of the record version that the request handler read before making this change. None if the
  /// record did not exist.
  dot base;
  /// True if the request handler read all concurrent versions (siblings) that this change replaces,
  /// or a merge of those versions. The change is then based on every sibling, not only on `base`.
  bool resolves_siblings = false;
};

struct entry {
  /// The writer (origin) of this entry, and the entry's number in that writer's sequence (1, 2, 3,
  /// ...).
  dot id;
  crdt::hlc_timestamp timestamp;  ///< Greater than the timestamp of every entry in `context`.
  /// Name of the node that wrote this entry. Between concurrent versions with equal timestamps, the
  /// higher node name wins.
  std::string_view node;
  /// The causal context: all entries that the replica had applied when the handler ran. The context
  /// always includes the previous entry of the same origin.
  version_vector context;
  std::vector<change> changes;  ///< Applied in order. A later change overrides an earlier change.
  /// Data that the replication layer attaches to the entry and that this module does not interpret,
  /// such as replies, and copies of requests for the journal of lost writes.
  std::string metadata;
  /// Id of a base vector (a shared version vector against which contexts are delta-encoded) that
  /// entry_batch_reader needed for this entry but did not know. If set, `context` holds only the
  /// difference from that base vector.
  dot missing_base = {};

  bool is_base_vector() const {
    return !changes.empty() && changes.front().kind == change_kind::base_vector;
  }
  /// Returns true if this log entry replaces the record version `version_id`. That is the case if
  /// the entry's causal context covers the version, or if this entry wrote the version.
  bool supersedes(const dot& version_id) const {
    return version_id == id || context.covers(version_id);
  }
};

constexpr std::size_t node_name_bytes_max = 255;

/// Holds the metadata of the previous log entry in a batch, against which the next entry's metadata
/// is delta-encoded. Metadata that does not fit into this array is written verbatim.
using metadata_words = std::array<std::uint64_t, 64>;

/// Encodes entries into one batch. entry.cpp describes the format.
class entry_batch_writer {
 public:
  /// Starts a batch at the end of `out`. The existing contents of `out` are preserved.
  explicit entry_batch_writer(std::string& out) : out_(out) {}
  /// Appends an entry. The entries of one origin must be added in order. Entries of different
  /// origins may be interleaved.
  void add(const entry& source);

 private:
  struct origin_state {
    origin_id origin;
    std::uint64_t number = 0;  ///< Number of the origin's last entry in this batch, or 0 if none.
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

/// Decodes and validates the entries of one batch.
class entry_batch_reader {
 public:
  /// `batch` and `bases` must outlive the reader.
  explicit entry_batch_reader(std::string_view batch,
                              const base_vector_set& bases = no_base_vectors())
      : remaining_(batch), base_vectors_(bases) {}
  /// Reads the next entry into `out`, reusing the memory of `out`. Returns false at the end of the
  /// batch. Fails with `corrupted` or `newer_format`. Entries that were read before an error are
  /// valid.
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
