#pragma once
/// Counts the pending work of one partition by receiver and message type, for the status and the
/// metrics. The commit hook does not report the old value of an erased record, so the tally
/// remembers the type of each record.

#include "runtime/storage/state/keyed_hash.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>

#include "messages/entity.capnp.h"

namespace understudy::entities {

enum class work_kind : unsigned char {
  message,
  answer,
  timer,
  effect,
  request,
  cancellation,
  continuation,
  fan_out
};

/// Returns the name of `kind` in the status and the metrics.
const char* name_of(work_kind kind);

struct work_type {
  work_kind kind = work_kind::message;
  std::string service;  ///< The receiver's service.
  std::string receiver;
  std::uint64_t type = 0;

  /// Returns the type of `work`. A purpose other than `work` takes precedence over `kind`.
  static work_type of(work_kind kind, message::StoredMessage::Reader work);
  /// Returns true if such work waits while the program has no handler for it.
  /// The time limit of a step has no type, and needs none.
  bool needs_handler() const { return kind < work_kind::request && type != 0; }
  friend auto operator<=>(const work_type&, const work_type&) = default;
};

struct work_total {
  std::uint64_t count = 0;
  std::uint64_t bytes = 0;
  std::int64_t oldest_ms = INT64_MAX;  ///< The earliest creation time, rounded down to seconds.
};

class work_tally {
 public:
  work_tally() = default;
  work_tally(work_tally&&) = default;
  work_tally& operator=(work_tally&&) = default;

  /// Counts the record `name` of the section of `work`, which has `bytes`, instead of its earlier
  /// value. `section` separates equal names.
  void put(unsigned section, std::string_view name, message::StoredMessage::Reader work,
           std::size_t bytes);
  void erase(unsigned section, std::string_view name);
  /// Adds the totals of each type to `sums`.
  void add_to(std::map<work_type, work_total>& sums) const;
  /// Returns the number of records of `kind`.
  std::uint64_t count(work_kind kind) const;
  /// Returns the sum over all types.
  work_total sum_of_types() const;

 private:
  struct counts {
    std::uint64_t count = 0;
    std::uint64_t bytes = 0;
    std::map<std::int64_t, std::uint64_t> by_second;

    void add_to(work_total& sum) const;
  };
  struct item {
    std::map<work_type, counts>::iterator type;
    std::int64_t second;
    std::size_t bytes;
  };

  std::map<work_type, counts> types_;
  keyed_hash hash_;
  /// By the hash of the record's name, which takes less memory than the name.
  std::unordered_map<std::uint64_t, item> items_;
};

}  // namespace understudy::entities
