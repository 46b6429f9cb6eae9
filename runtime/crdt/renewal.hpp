#pragma once
/// A renewal is a write that changes only the expiry time of a record, such as Redis's EXPIRE.
///
/// A renewal replaces the version that the handler read with a copy. The copy has the new expiry
/// time, but keeps the timestamp and the identity of the original version. A concurrent write of
/// the value therefore wins over the renewal, whereas a concurrent delete, such as the expiry sweep
/// of another node, does not remove the renewed record. Renewals are the versions of the cell
/// `renewal_cell_id`. single_value_record.hpp describes how renewals are read.

#include "runtime/crdt/cells.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace understudy::crdt {

/// A version of a single-value record: either an original version or a renewal.
struct value_version {
  /// The write of the original version. The id is none if the record was only ever incremented.
  dot id = {};
  hlc_timestamp timestamp = {};
  std::string_view node = {};
  /// The expiry time in milliseconds since 1970. The maximum of int64_t means never.
  std::int64_t deadline_ms = 0;
  /// A time at which the record was alive, as early as is known. Data that expired before this time
  /// belongs to an earlier record with the same key.
  std::int64_t alive_at_ms = 0;
  std::string_view record = {};  ///< The serialized record, without increments. Not aligned.
};

std::string encode_renewal(const value_version& renewal);
/// Decodes the output of encode_renewal(). The result points into `bytes`. Malformed input yields
/// an empty `record`.
value_version decode_renewal(std::string_view bytes);

/// Returns a renewal in `record_cells` whose original version is concurrent with `writer_entry`, or
/// nullopt if there is none.
std::optional<value_version> find_unobserved_original(const cell_map& record_cells,
                                                      const entry& writer_entry);

}  // namespace understudy::crdt
