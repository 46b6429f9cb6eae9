#pragma once
/// Every answer of a zone, encoded when the set of living backends changes, so that a query costs
/// a look-up and a copy. Immutable once made; read by any number of threads.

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
  /// The answers to one type of question for a name: one after another, in rotation.
  struct answer_set {
    record_type type;
    bool servfail = false;  ///< SERVFAIL: all are down
    std::vector<encoded_sections> rotations;
  };
  struct name_entry {
    std::vector<answer_set> types;

    const answer_set* find(record_type type) const;
  };

  /// `living[i]` belongs to z.backends[i]. `serial` is that of the SOA record.
  static std::shared_ptr<const answer_table> build(const zone& config,
                                                   const std::vector<bool>& healthy,
                                                   std::uint32_t serial);

  /// Names are as in a question, in lower case. Null: there is no such name.
  const name_entry* find(std::string_view wire_name) const {
    auto it = names_.find(wire_name);
    return it == names_.end() ? nullptr : &it->second;
  }
  /// Whether this table speaks for a name. Only meaningful for well-formed names.
  bool is_in_zone(std::string_view wire_name) const;
  /// Behind any question in the zone: SOA for "no such name" and "no such record".
  const encoded_sections& negative_answer() const { return negative_answer_; }

 private:
  friend class table_builder;
  struct hash {
    using is_transparent = void;
    std::size_t operator()(std::string_view text) const {
      return std::hash<std::string_view>{}(text);
    }
  };

  std::string zone_;  ///< wire format
  encoded_sections negative_answer_;
  std::unordered_map<std::string, name_entry, hash, std::equal_to<>> names_;
};

/// Where the current table is found. Thread-safe; empty before the first table.
class answer_table_holder {
 public:
  std::shared_ptr<const answer_table> get() const { return table_.load(); }
  void set(std::shared_ptr<const answer_table> next) { table_.store(std::move(next)); }

 private:
  std::atomic<std::shared_ptr<const answer_table>> table_;
};

}  // namespace understudy::dns
