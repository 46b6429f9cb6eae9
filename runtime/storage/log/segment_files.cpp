#include "runtime/storage/log/segment_files.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/storage/manifest.hpp"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>

namespace understudy {
namespace {

constexpr std::string_view suffix = ".log";
constexpr std::size_t digits = 16;
constexpr std::size_t zero_fill_bytes = 256u << 10;
constexpr std::uint64_t bytes_per_sync = 1u << 20;

/// Preallocates the byte range [from, to). Zero-filling syncs after each chunk, because one sync of
/// a whole segment would delay the log's group commits, and therefore clients, by milliseconds.
status preallocate(file& handle, std::uint64_t from, std::uint64_t to, preallocation mode) {
  if (mode == preallocation::reserved) {
    auto reserved = handle.reserve(to);
    return reserved ? handle.sync() : reserved;
  }
  while (from < to) {
    auto chunk_bytes = std::min(to - from, bytes_per_sync);
    if (auto written = write_zeros(handle, from, from + chunk_bytes); !written) return written;
    if (auto synced = handle.sync(); !synced) return synced;
    from += chunk_bytes;
  }
  return done{};
}

}  // namespace

std::string segment_name::text() const {
  return fmt::format("{:016x}-{:016x}{}", number, salt, suffix);
}

std::uint64_t segment_name::seed() const {
  auto name = text();
  return XXH3_64bits(name.data(), name.size());
}

std::optional<segment_name> segment_name::parse(std::string_view text) {
  // Check the shape first, because the parts are at fixed positions.
  const auto name_bytes = 2 * digits + 1 + suffix.size();
  if (text.size() != name_bytes) return std::nullopt;
  if (text[digits] != '-' || !text.ends_with(suffix)) return std::nullopt;

  auto number = parse_number<std::uint64_t, 16>(text.substr(0, digits));
  auto salt = parse_number<std::uint64_t, 16>(text.substr(digits + 1, digits));
  if (!number || !salt || *number == 0) return std::nullopt;
  segment_name name{*number, *salt};
  if (name.text() != text) return std::nullopt;  // Rejects uppercase digits.
  return name;
}

std::string path_in(const std::string& directory, const segment_name& name) {
  return directory + "/" + name.text();
}

result<std::vector<segment_name>> list_segments(disk& storage, const std::string& directory) {
  auto files = storage.list(directory);
  if (!files) return files.error();
  std::vector<segment_name> names;
  for (const auto& file : *files)
    if (auto name = segment_name::parse(file)) names.push_back(*name);
  std::sort(names.begin(), names.end(), [](const segment_name& a, const segment_name& b) {
    return std::pair{a.number, a.salt} < std::pair{b.number, b.salt};
  });
  return names;
}

status make_log_directory(disk& storage, const std::string& directory) {
  // A directory survives a power failure only if all its ancestors do.
  auto parent = parent_of(directory);
  const bool is_parent_durable =
      parent.empty() || storage.open(manifest_path(parent), open_mode::read);
  if (!is_parent_durable)
    if (auto created = make_log_directory(storage, parent); !created) return created;

  if (auto created = storage.make_directory(directory); !created) return created;
  return storage.sync_directory(parent);
}

result<segment_file> create_segment(disk& storage, const std::string& directory,
                                    const segment_name& name, std::uint64_t bytes,
                                    preallocation mode) {
  auto path = path_in(directory, name);
  auto opened = storage.open(path, open_mode::create);
  if (!opened) return opened.error();
  auto created = preallocate(**opened, 0, bytes, mode);
  if (created) created = storage.sync_directory(directory);
  if (!created) {
    // Free the space of the partial file. If the removal fails too, the next recovery deletes the
    // file.
    [[maybe_unused]] auto removed = storage.remove(path);
    return created.error();
  }
  return segment_file{name, std::shared_ptr<understudy::file>{std::move(*opened)}, bytes};
}

status extend_segment(segment_file& segment, std::uint64_t bytes, preallocation mode) {
  if (bytes <= segment.capacity) return done{};
  auto extended = preallocate(*segment.handle, segment.capacity, bytes, mode);
  if (extended) segment.capacity = bytes;
  return extended;
}

std::uint32_t file_id_of(const file& handle) {
  const auto identity = handle.birth_time();
  if (identity == 0) return 0;

  // The low bit keeps a known id from being 0.
  return static_cast<std::uint32_t>(XXH3_64bits(&identity, sizeof identity)) | 1;
}

bool is_copy(const file& handle, std::uint32_t recorded_id) {
  const auto current_id = file_id_of(handle);
  return current_id != 0 && recorded_id != 0 && current_id != recorded_id;
}

status write_zeros(file& target, std::uint64_t from, std::uint64_t to) {
  // Never destroyed, because another thread may still be writing when the process exits.
  static const auto& zeros = *new std::vector<std::byte>(zero_fill_bytes);
  while (from < to) {
    auto count = std::min<std::uint64_t>(zeros.size(), to - from);
    auto written = target.write_at(from, std::span{zeros}.first(static_cast<std::size_t>(count)));
    if (!written) return written;
    from += count;
  }
  return done{};
}

result<std::size_t> read_fully(file& source, std::uint64_t offset, std::span<std::byte> buffer) {
  std::size_t bytes_read = 0;
  while (bytes_read < buffer.size()) {
    auto count = source.read_at(offset + bytes_read, buffer.subspan(bytes_read));
    if (!count) return count.error();
    if (*count == 0) break;
    bytes_read += *count;
  }
  return bytes_read;
}

}  // namespace understudy
