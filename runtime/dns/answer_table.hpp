#pragma once
/// The precomputed DNS answers of a zone. All answers are encoded whenever the set of healthy
/// backends changes, so that a query costs only a lookup and a copy. A table is immutable after
/// construction, and any number of threads may read the table concurrently.

#include "runtime/dns/record_encoder.hpp"
#include "runtime/dns/zone.hpp"

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace understudy::dns {

enum class record_type : std::uint16_t {
  a = 1,
  ns = 2,
  soa = 6,
  hinfo = 13,
  aaaa = 28,
  srv = 33,
  opt = 41,
  any = 255,
};

class answer_table {
 public:
  /// The precomputed DNS answers for one name and record type. Each element of `rotations` lists
  /// the backends in a different order, and successive queries cycle through the elements.
  struct answer_set {
    record_type type;
    bool servfail = false;  ///< True if all backends are down and the response is SERVFAIL.
    std::vector<encoded_sections> rotations;
  };
  struct name_entry {
    std::vector<answer_set> types;

    const answer_set* find(record_type type) const;
  };

  /// Builds the table for a zone. `healthy[i]` is the health of `config.backends[i]`, and `serial`
  /// is the serial number of the SOA record.
  static std::shared_ptr<const answer_table> build(const zone& config,
                                                   const std::vector<bool>& healthy,
                                                   std::uint32_t serial);

  /// Returns the entry for `wire_name`, a lowercase name in DNS wire format, or null if the name
  /// does not exist.
  const name_entry* find(std::string_view wire_name) const {
    auto it = names_.find(wire_name);
    return it == names_.end() ? nullptr : &it->second;
  }
  /// Returns true if the table is authoritative for `wire_name`, which must be well-formed.
  bool is_in_zone(std::string_view wire_name) const;
  /// Returns the encoded authority section, with the SOA record, for NXDOMAIN and NODATA responses.
  /// The same bytes can be appended to the question section of any query in the zone.
  const encoded_sections& negative_answer() const { return negative_answer_; }

 private:
  friend class table_builder;
  struct hash {
    using is_transparent = void;
    std::size_t operator()(std::string_view text) const {
      return std::hash<std::string_view>{}(text);
    }
  };

  std::string zone_;  ///< The zone's name in DNS wire format.
  encoded_sections negative_answer_;
  std::unordered_map<std::string, name_entry, hash, std::equal_to<>> names_;
};

/// Publishes the current answer table to the responder threads. Thread-safe. get() returns null
/// until the first table is set.
class answer_table_holder {
 public:
  std::shared_ptr<const answer_table> get() const { return table_.load(); }
  void set(std::shared_ptr<const answer_table> next) { table_.store(std::move(next)); }

 private:
  std::atomic<std::shared_ptr<const answer_table>> table_;
};

}  // namespace understudy::dns
