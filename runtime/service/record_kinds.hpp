#pragma once
/// The kinds of records that a service keeps: each is a Cap'n Proto struct, and has keys of its
/// own.
///
/// Records lie in one space of keys, and their bytes do not say what they are. So only one kind may
/// have plain keys; those of each other one begin, unseen by the handlers, with its name. A service
/// whose kinds would meet is refused at its start, see mistake().

#include "runtime/service/record.hpp"

#include <capnp/schema.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace us {

/// Makes one record of versions that were written without knowing of each other, the newest first.
using record_merge = std::function<std::string(const std::vector<std::string_view>& versions)>;

class record_kinds {
 public:
  struct kind {
    capnp::StructSchema type;
    std::string name = {};
    bool named = false;
    bool used = false;
    record_merge merge = nullptr;  ///< null: the newest is shown

    std::string shown() const { return type.getShortDisplayName().cStr(); }
    /// What the keys begin with.
    std::string prefix() const;
  };

  /// A handler has records of this type.
  void uses(capnp::StructSchema type) { of(type).used = true; }
  /// The keys of this type are apart from all others. An empty name: they are plain, and the
  /// handlers see to it that they never meet those of another plain kind.
  void name(capnp::StructSchema type, std::string name);
  void merge(capnp::StructSchema type, record_merge by) { of(type).merge = std::move(by); }
  const std::vector<kind>& all() const { return all_; }
  /// Calls f with what records of this type lie in.
  template <class F>
  void within(record_view& all, std::uint64_t type, F&& f) const;
  /// What is wrong; empty: nothing.
  std::string mistake() const;

 private:
  kind& of(capnp::StructSchema type);
  const kind* find(std::uint64_t type) const;

  std::vector<kind> all_;
};

/// The records of one kind among those of several. Counting and clearing walk through all.
class kind_view final : public record_view {
 public:
  /// An empty prefix: the kind with plain keys.
  kind_view(record_view& all, std::string prefix) : all_(all), prefix_(std::move(prefix)) {}

  record_bytes get(std::string_view key) override { return all_.get(whole(key)); }
  void put(std::string_view key, std::string value) override {
    all_.put(whole(key), std::move(value));
  }
  void overwrite(std::string_view key, std::string value) override {
    all_.overwrite(whole(key), std::move(value));
  }
  std::vector<record_bytes> siblings(std::string_view key) override {
    return all_.siblings(whole(key));
  }
  void erase(std::string_view key) override { all_.erase(whole(key)); }
  void clear() override;
  std::uint64_t size() override;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const record_callback& f) override;
  std::int64_t now_ms() const override { return all_.now_ms(); }
  void only_reads() override { all_.only_reads(); }
  std::uint64_t revision(std::string_view key) override { return all_.revision(whole(key)); }
  partition_id partition() const override { return all_.partition(); }

 private:
  std::string whole(std::string_view key) const;
  bool has(std::string_view whole) const;
  void scan_all(const record_callback& f);

  record_view& all_;
  std::string prefix_;
};

template <class F>
void record_kinds::within(record_view& all, std::uint64_t type, F&& f) const {
  if (all_.size() == 1 && all_.front().name.empty()) return f(all);
  const auto* named = find(type);
  kind_view own{all, named == nullptr ? std::string{} : named->prefix()};
  f(own);
}

}  // namespace us
