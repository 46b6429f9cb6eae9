#include "runtime/ports/whole_file.hpp"

#include <algorithm>

namespace understudy {

status replace_file(disk& storage, const std::string& path, std::string_view content) {
  return replace_file(storage, path, [content](const file&) { return std::string{content}; });
}

status replace_file(disk& storage, const std::string& path,
                    const std::function<std::string(const file&)>& content) {
  // The temporary file may exist, from a crash or from reserve_replacement(). Truncating only after
  // the write keeps the reserved space.
  const auto temporary = path + ".new";
  auto opened = storage.open(temporary, open_mode::create);
  if (!opened) return opened.error();
  auto& fresh = **opened;
  const auto bytes = content(fresh);
  if (auto written = fresh.write_at(0, std::as_bytes(std::span{bytes})); !written) return written;
  if (auto truncated = fresh.truncate(bytes.size()); !truncated) return truncated;

  // Sync before the rename, or a crash could leave the new name with an incomplete file.
  if (auto synced = fresh.sync(); !synced) return synced;
  if (auto renamed = storage.rename(temporary, path); !renamed) return renamed;

  // The rename itself is durable only once the directory is.
  return storage.sync_directory(parent_of(path));
}

status reserve_replacement(disk& storage, const std::string& path, std::uint64_t bytes) {
  auto opened = storage.open(path + ".new", open_mode::create);
  if (!opened) return opened.error();
  return (*opened)->reserve(bytes);
}

result<std::string> read_whole_file(disk& storage, const std::string& path, std::size_t bytes_max) {
  auto opened = storage.open(path, open_mode::read);
  if (!opened) return opened.error();
  const auto size = (*opened)->size();
  if (!size) return size.error();

  std::string bytes(std::min<std::uint64_t>(*size, bytes_max), '\0');
  auto count = (*opened)->read_at(0, std::as_writable_bytes(std::span{bytes}));
  if (!count) return count.error();
  bytes.resize(*count);
  return bytes;
}

failure newer_format_error(const std::string& path, std::string_view description,
                           std::uint64_t version, std::uint64_t version_max) {
  return {errc::newer_format, path + ": " + std::string{description} + " " +
                                  std::to_string(version) + ", this program knows up to " +
                                  std::to_string(version_max) + newer_format_advice};
}

}  // namespace understudy
