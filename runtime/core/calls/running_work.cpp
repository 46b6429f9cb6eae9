#include "runtime/core/calls/running_work.hpp"

#include "messages/text.hpp"
#include "runtime/core/records/key_hash.hpp"

#include <kj/exception.h>

#include <algorithm>
#include <arpa/inet.h>
#include <mutex>
#include <set>

namespace understudy {

namespace {

/// Hashes the values in a message, whatever their positions in its segments. Unlike
/// capnp::canonicalize(), it copies nothing, and visits a bounded number of objects.
class content_hasher {
 public:
  void add(capnp::AnyPointer::Reader pointer) {
    switch (pointer.getPointerType()) {
      case capnp::PointerType::STRUCT: add(pointer.getAs<capnp::AnyStruct>()); break;
      case capnp::PointerType::LIST: add(pointer.getAs<capnp::AnyList>()); break;
      default: add_bytes({});  // A null pointer still takes its place in the hash.
    }
  }
  void add(capnp::AnyStruct::Reader value) {
    add_bytes(text_of(value.getDataSection()));
    add_each(value.getPointerSection());
  }
  std::uint64_t hash() const { return hash_; }

 private:
  static constexpr unsigned objects_max = 256;

  void add(capnp::AnyList::Reader list) {
    switch (list.getElementSize()) {
      case capnp::ElementSize::POINTER:
      case capnp::ElementSize::INLINE_COMPOSITE:
        // A list of pointers also reads as a list of structs with one field.
        add_bytes({});
        add_each(list.as<capnp::List<capnp::AnyStruct>>());
        break;
      default: add_bytes(text_of(list.getRawBytes()));
    }
  }
  template <class List>
  void add_each(List list) {
    for (unsigned i = 0; i < list.size() && object_count_ < objects_max; ++i) add(list[i]);
  }
  void add_bytes(std::string_view bytes) {
    ++object_count_;
    hash_ = hash_ * 31 + (bytes.empty() ? 1 : key_hash(bytes));
  }

  std::uint64_t hash_ = 0;
  unsigned object_count_ = 0;
};

}  // namespace

/// Covers the part of the body that can be read. 0 would mean "no key".
std::uint64_t request_content::hash() const {
  if (const auto known = hash_.load(std::memory_order_relaxed); known != 0) return known;
  content_hasher hasher;
  try {
    hasher.add(body_);
  } catch (const kj::Exception&) {
    // The handler reports a malformed part if it reads that part.
  }
  const auto computed = std::max<std::uint64_t>(hasher.hash(), 1);
  hash_.store(computed, std::memory_order_relaxed);
  return computed;
}

std::string client_address_of(std::string_view peer) {
  if (!peer.starts_with('[')) return std::string{peer.substr(0, peer.find(':'))};

  // An IPv6 address stands in brackets, and may have a zone, as in "[fe80::1%eth0]:50568".
  std::string host{peer.substr(1, peer.find_first_of("%]") - 1)};
  std::array<unsigned char, 16> address{};
  if (::inet_pton(AF_INET6, host.c_str(), address.data()) != 1) return host;

  // Keep only the first 64 bits.
  std::fill(address.begin() + 8, address.end(), 0);
  std::array<char, INET6_ADDRSTRLEN> prefix{};
  ::inet_ntop(AF_INET6, address.data(), prefix.data(), prefix.size());
  return std::string{prefix.data()} + "/64";
}

sender_id sender_id_of(std::string_view user, std::string_view peer) {
  const auto hash = user.empty() ? key_hash(client_address_of(peer)) : key_hash(user);
  return sender_id{static_cast<std::uint32_t>(hash) | 1};  // Never one of the named values.
}

/// Labels are never freed, because threads that outlive the service may still log a label. The
/// number of labels is small.
const char* intern_handler_label(const std::string& label) {
  static std::mutex mutex;
  static auto& labels = *new std::set<std::string>;
  std::lock_guard lock{mutex};
  return labels.insert(label).first->c_str();
}

void work_subject::show_key(std::string_view text) {
  text.copy(key_start.data(), key_start.size());
  // One more than the array's size marks a key that was cut.
  key_size = static_cast<std::uint8_t>(std::min(text.size(), key_start.size() + 1));
}

std::string work_subject::shown_key() const {
  if (key_size <= key_start.size()) return {key_start.data(), key_size};
  return std::string{key_start.data(), key_start.size()} + "...";
}

running_work running_work::of_request(const char* handler, std::string_view key, sender_id sender,
                                      capnp::AnyPointer::Reader body) {
  const auto hash = key.empty() ? request_content{body}.hash() : key_hash(key);
  running_work work{handler, {.key = hash, .sender = sender}};
  work.subject.show_key(key);
  return work;
}

running_work running_work::of_item(const char* handler, std::string_view key, work_id item) {
  running_work work{handler, {.key = key_hash(key), .item = item}};
  work.subject.show_key(key);
  return work;
}

running_work running_work::with_key() const {
  running_work work{handler, subject, is_subroutine};
  if (content != nullptr) work.subject.key = content->hash();
  return work;
}

}  // namespace understudy
