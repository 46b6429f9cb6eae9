// The string commands, which read and write whole values or byte ranges.
#include "apps/kv/commands/command_functions.hpp"

#include <algorithm>

namespace kv::run {

namespace {

// Replaces the value with a copy that is resized to `size` bytes and modified by `change(bytes)`.
// Preserves the expiry, and replies with the new size.
template <class Change>
void rewrite_value(command_context& c, understudy::record<Value>* old, std::size_t size,
                   Change change) {
  const auto before = old != nullptr ? value_of(*old) : std::string_view{};
  const auto expires_at = old != nullptr ? expiry_of(*old) : no_expiry;
  c.records.put(c.argument(1), words_for(size), [&](Value::Builder record) {
    auto bytes = record.initData(static_cast<unsigned>(size));
    if (!before.empty()) std::memcpy(bytes.begin(), before.data(), std::min(before.size(), size));
    change(bytes);
    record.setExpiresAtMillis(expires_at);
  });
  c.integer(size);
}

}  // namespace

void get(command_context& c) {
  constexpr std::size_t copied_bytes_max = 4u << 10;  // What fits into a small_message_builder.
  auto* record = c.find(c.argument(1));
  if (record == nullptr) return c.nil();
  const auto value = value_of(*record);
  if (value.size() <= copied_bytes_max || !c.is_sole_read || !record->is_borrowed())
    return c.bulk(value);
  c.reply.adoptBulk(
      capnp::Orphanage::getForMessageContaining(c.reply).referenceExternalData(data_of(value)));
}

void getset(command_context& c) {
  get(c);
  c.put(c.argument(1), c.argument(2), no_expiry);
}

void getdel(command_context& c) {
  get(c);
  if (c.find(c.argument(1)) != nullptr) c.erase(c.argument(1));
}

void mget(command_context& c) {
  auto values = c.reply.initArray(c.argument_count() - 1);
  std::size_t bytes = 0;
  for (unsigned i = 1; i < c.argument_count(); ++i) {
    auto* record = c.find_next(c.argument(i));
    if (record == nullptr) continue;  // Array elements default to nil.
    bytes += value_of(*record).size();
    if (bytes > limits::reply_bytes) return c.error(text::reply_too_long);
    values[i - 1].setBulk(record->read().getData());
  }
}

void mset(command_context& c) {
  if (c.argument_count() % 2 == 0) return c.error(wrong_arity_text(c.spec.name));
  for (unsigned i = 1; i < c.argument_count(); i += 2)
    c.put(c.argument(i), c.argument(i + 1), no_expiry);
  c.ok();
}

void msetnx(command_context& c) {
  if (c.argument_count() % 2 == 0) return c.error(wrong_arity_text(c.spec.name));
  for (unsigned i = 1; i < c.argument_count(); i += 2)
    if (c.find_next(c.argument(i)) != nullptr) return c.integer(std::int64_t{0});
  mset(c);
  c.integer(std::int64_t{1});
}

void append(command_context& c) {
  auto* old = c.find(c.argument(1));
  const auto extra = c.argument(2);
  const auto size = (old != nullptr ? value_of(*old).size() : 0) + extra.size();
  if (size > limits::value_bytes) return c.error(text::too_long);
  rewrite_value(c, old, size, [&](capnp::Data::Builder bytes) {
    if (!extra.empty()) std::memcpy(bytes.end() - extra.size(), extra.data(), extra.size());
  });
}

void strlen(command_context& c) {
  auto* record = c.find(c.argument(1));
  c.integer(record != nullptr ? value_of(*record).size() : std::size_t{0});
}

void getrange(command_context& c) {
  const auto first = c.integer_argument(2);
  const auto last = first ? c.integer_argument(3) : std::nullopt;
  if (!last) return;
  auto* record = c.find(c.argument(1));
  if (record == nullptr) return c.bulk({});
  const auto value = value_of(*record);
  const auto size = static_cast<std::int64_t>(value.size());
  auto from = *first;
  auto to = *last;
  if (size == 0 || (from < 0 && to < 0 && from > to)) return c.bulk({});
  from = std::max<std::int64_t>(from < 0 ? size + from : from, 0);
  to = std::min(std::max<std::int64_t>(to < 0 ? size + to : to, 0), size - 1);
  if (from > to) return c.bulk({});
  c.bulk(value.substr(static_cast<std::size_t>(from), static_cast<std::size_t>(to - from + 1)));
}

void setrange(command_context& c) {
  const auto offset = c.integer_argument(2);
  if (!offset) return;
  if (*offset < 0) return c.error("ERR offset is out of range");
  auto* old = c.find(c.argument(1));
  const auto patch = c.argument(3);
  const auto before = old != nullptr ? value_of(*old).size() : std::size_t{0};
  if (patch.empty()) return c.integer(before);
  const auto start = static_cast<std::uint64_t>(*offset);
  if (start > limits::value_bytes || start + patch.size() > limits::value_bytes)
    return c.error(text::too_long);
  rewrite_value(c, old, std::max<std::size_t>(before, start + patch.size()),
                [&](capnp::Data::Builder bytes) {
                  std::memcpy(bytes.begin() + start, patch.data(), patch.size());
                });
}

}  // namespace kv::run
