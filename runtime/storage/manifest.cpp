#include "runtime/storage/manifest.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <capnp/serialize.h>
#include <xxhash.h>

namespace understudy {

namespace {

constexpr std::uint64_t manifest_magic = 0x54534546494e414d;  // "MANIFEST"
constexpr std::uint32_t manifest_format_version = 1;
constexpr std::uint64_t manifest_bytes_max = 1u << 20;

// The offsets and sizes of the layout in manifest.hpp.
constexpr std::size_t manifest_version_offset = 8;
constexpr std::size_t manifest_file_id_offset = 12;
constexpr std::size_t manifest_header_bytes = 16;
constexpr std::size_t manifest_checksum_bytes = 8;

bool has_valid_checksum(std::string_view bytes) {
  const auto content_bytes = bytes.size() - manifest_checksum_bytes;
  return XXH3_64bits(bytes.data(), content_bytes) == get_u64(bytes.data() + content_bytes);
}

/// Returns true if the file would be valid with this program's version. A newer format may have
/// another checksum, so a wrong checksum alone does not tell damage from a newer program.
bool has_damaged_version(std::string_view bytes) {
  std::string version;
  put_u32(version, manifest_format_version);
  return has_valid_checksum(
      std::string{bytes}.replace(manifest_version_offset, version.size(), version));
}

result<manifest> read_manifest_once(disk& storage, const std::string& path,
                                    message::Manifest::Which kind) try {
  auto opened = storage.open(path, open_mode::read);
  if (!opened) return opened.error();
  const auto size = (*opened)->size();
  if (!size) return size.error();

  // The file consists of whole words, and is read into aligned memory, as Cap'n Proto requires.
  const bool is_too_short = *size < manifest_header_bytes + manifest_checksum_bytes;
  if (*size % sizeof(capnp::word) != 0 || is_too_short || *size > manifest_bytes_max)
    return corrupted_manifest(path);
  auto words = kj::heapArray<capnp::word>(*size / sizeof(capnp::word));
  auto bytes = words.asChars();
  const auto count =
      (*opened)->read_at(0, std::as_writable_bytes(std::span{bytes.begin(), bytes.size()}));
  if (!count) return count.error();
  if (*count != *size || get_u64(bytes.begin()) != manifest_magic) return corrupted_manifest(path);

  // The version is checked before the checksum, which a newer format may compute differently.
  const auto version = get_u32(bytes.begin() + manifest_version_offset);
  if (version > manifest_format_version) {
    if (has_damaged_version({bytes.begin(), bytes.size()})) return corrupted_manifest(path);
    return newer_format_error(path, "written in format", version, manifest_format_version);
  }
  if (!has_valid_checksum({bytes.begin(), bytes.size()})) return corrupted_manifest(path);

  // The message lies between the two words of the header and the checksum. The result gets a copy.
  capnp::FlatArrayMessageReader reader{words.slice(2, words.size() - 1)};
  auto arena = std::make_unique<capnp::MallocMessageBuilder>();
  arena->setRoot(reader.getRoot<message::Manifest>());
  const auto content = arena->getRoot<message::Manifest>().asReader();
  if (content.which() != kind) return corrupted_manifest(path);
  const auto file_id = get_u32(bytes.begin() + manifest_file_id_offset);
  return manifest{std::move(arena), content, is_copy(**opened, file_id)};
} catch (const kj::Exception&) {
  return corrupted_manifest(path);
}

}  // namespace

result<manifest> read_manifest(disk& storage, const std::string& path,
                               message::Manifest::Which kind) {
  return retry_if_corrupted([&] { return read_manifest_once(storage, path, kind); });
}

status write_manifest(disk& storage, const std::string& path,
                      const std::function<void(message::Manifest::Builder)>& fill) {
  capnp::MallocMessageBuilder builder;
  fill(builder.initRoot<message::Manifest>());
  const auto words = capnp::messageToFlatArray(builder);

  // The header holds the id of the new file, so the bytes are made only once that file exists.
  return replace_file(storage, path, [&](const file& target) {
    std::string bytes;
    put_u64(bytes, manifest_magic);
    put_u32(bytes, manifest_format_version);
    put_u32(bytes, file_id_of(target));
    bytes.append(words.asChars().begin(), words.asChars().size());
    put_u64(bytes, XXH3_64bits(bytes.data(), bytes.size()));
    return bytes;
  });
}

}  // namespace understudy
