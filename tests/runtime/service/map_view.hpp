#pragma once
/// A `record_view` over a `std::map`, for testing request handlers without replication. Counts the
/// calls of `get()` and `put()`.

#include <understudy/record.hpp>

#include "runtime/storage/state/ordered_overlay.hpp"

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace understudy::test {

class map_view final : public record_view {
 public:
  record_bytes get(std::string_view key) override {
    ++gets;
    auto at = records.find(key);
    if (at == records.end()) return std::nullopt;
    return std::string_view{at->second};
  }
  void put(std::string_view key, std::string value) override {
    ++puts;
    replaced.push_back(std::exchange(records[std::string{key}], std::move(value)));
  }
  void erase(std::string_view key) override { records.erase(std::string{key}); }
  void clear() override { records.clear(); }
  std::uint64_t size() override { return records.size(); }
  std::uint32_t scan(std::uint32_t from, scan_budget&, const record_callback& f) override {
    if (from != 0) return 0;
    for (const auto& [key, value] : records) f(key, value);
    return 0;
  }
  void read_range(const key_range& range, const range_visitor& visit) override {
    for (range_cursor each{records, range}; !each.is_done(); each.advance()) {
      const auto& key = each.current().first;
      if (!visit(key, [&] { return get(key); })) return;
    }
  }
  std::int64_t now_ms() const override { return time_ms; }
  partition_id partition() const override { return shown_partition; }

  partition_id shown_partition;
  std::map<std::string, std::string, std::less<>> records;
  std::vector<std::string> replaced;  ///< The results of get() stay valid.
  std::int64_t time_ms = 1234;
  int gets = 0;
  int puts = 0;
};

}  // namespace understudy::test
