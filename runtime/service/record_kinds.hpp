#pragma once
/// The kinds of records that a service keeps: each is a Cap'n Proto struct, and has keys of its
/// own.
///
/// Records lie in one space of keys, and their bytes do not say what they are. So only one kind may
/// have plain keys; those of each other one begin, unseen by the handlers, with its name. A service
/// whose kinds would meet is refused at its start, see mistake().

#include <understudy/record.hpp>

#include <capnp/schema.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// Makes one record of versions that were written without knowing of each other, the newest first.
using record_merger = std::function<std::string(const std::vector<std::string_view>& versions)>;

class record_kinds {
 public:
  struct kind {
    capnp::StructSchema type;
    std::string name = {};
    bool has_name = false;
    bool is_used = false;
    record_merger merge = nullptr;  ///< null: the newest is shown

    std::string display_name() const { return type.getShortDisplayName().cStr(); }
    /// What the keys begin with.
    std::string prefix() const;
  };

  /// A handler has records of this type.
  void mark_used(capnp::StructSchema type) { find_or_add(type).is_used = true; }
  /// The keys of this type are apart from all others. An empty name: they are plain, and the
  /// handlers see to it that they never meet those of another plain kind.
  void set_name(capnp::StructSchema type, std::string name);
  void set_merge(capnp::StructSchema type, record_merger function) {
    find_or_add(type).merge = std::move(function);
  }
  const std::vector<kind>& all() const { return kinds_; }
  /// Calls f with what records of this type lie in.
  template <class F>
  void with_view(record_view& base, std::uint64_t type, F&& f) const;
  /// What is wrong; empty: nothing.
  std::string validate() const;

 private:
  kind& find_or_add(capnp::StructSchema type);
  const kind* find(std::uint64_t type) const;

  std::vector<kind> kinds_;
};

/// The records of one kind among those of several. Counting and clearing walk through all.
class kind_view final : public record_view {
 public:
  /// An empty prefix: the kind with plain keys.
  kind_view(record_view& base, std::string prefix) : base_(base), prefix_(std::move(prefix)) {}

  record_bytes get(std::string_view key) override { return base_.get(full_key(key)); }
  void put(std::string_view key, std::string value) override {
    base_.put(full_key(key), std::move(value));
  }
  void overwrite(std::string_view key, std::string value) override {
    base_.overwrite(full_key(key), std::move(value));
  }
  std::vector<record_bytes> siblings(std::string_view key) override {
    return base_.siblings(full_key(key));
  }
  void erase(std::string_view key) override { base_.erase(full_key(key)); }
  void clear() override;
  std::uint64_t size() override;
  std::uint32_t scan(std::uint32_t cursor, scan_budget& budget, const record_callback& f) override;
  std::int64_t now_ms() const override { return base_.now_ms(); }
  void read_only() override { base_.read_only(); }
  std::uint64_t revision(std::string_view key) override { return base_.revision(full_key(key)); }
  partition_id partition() const override { return base_.partition(); }

 private:
  std::string full_key(std::string_view key) const;
  bool owns_key(std::string_view stored_key) const;
  void scan_all(const record_callback& f);

  record_view& base_;
  std::string prefix_;
};

template <class F>
void record_kinds::with_view(record_view& base, std::uint64_t type, F&& f) const {
  if (kinds_.size() == 1 && kinds_.front().name.empty()) return f(base);
  const auto* entry = find(type);
  kind_view view{base, entry == nullptr ? std::string{} : entry->prefix()};
  f(view);
}

}  // namespace understudy
