#include "actors/replica/partition_files.hpp"

#include "runtime/log/segment_files.hpp"
#include "runtime/ports/whole_file.hpp"

#include <charconv>
#include <optional>
#include <string_view>

namespace us {

namespace {

std::string partitions_directory(const std::string& service) {
  return service + "/partitions";
}

std::string count_file(const std::string& service) {
  return partitions_directory(service) + "/count";
}

std::string shown(std::uint32_t count) {
  return count == 1 ? "1 partition" : std::to_string(count) + " partitions";
}

constexpr std::uint32_t partitions_format_version = 1;
constexpr std::string_view format_word = "understudy partitions, format ";

failure damaged(const std::string& path) {
  return {errc::corrupted, path + ": is damaged; it has to hold the number of partitions"};
}

/// The number that a line begins with, which is then taken from `text`; nullopt: it is no such
/// line.
std::optional<std::uint32_t> take_line(std::string_view& text) {
  std::uint32_t number = 0;
  const auto [end, wrong] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (wrong != std::errc{} || end == text.data() + text.size() || *end != '\n') return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(end + 1 - text.data()));
  return number;
}

result<std::uint32_t> decode_count(std::string_view text, const std::string& path) {
  if (!text.starts_with(format_word)) return damaged(path);
  text.remove_prefix(format_word.size());
  const auto version = take_line(text);
  if (!version || *version == 0) return damaged(path);
  if (*version > partitions_format_version)
    return newer_format(path, "written in format", *version, partitions_format_version);
  const auto count = take_line(text);
  if (!count || !text.empty() || *count < 2 || *count > partitions_max) return damaged(path);
  return *count;
}

/// nullopt: there is no such file.
result<std::optional<std::uint32_t>> read_count(disk& where, const std::string& path) {
  auto text = read_whole(where, path, 64);
  if (!text && text.error().code == errc::not_found) return std::optional<std::uint32_t>{};
  if (!text) return text.error();
  auto count = decode_count(*text, path);
  if (!count) return count.error();
  return std::optional{*count};
}

status write_count(disk& where, const std::string& service, std::uint32_t count) {
  if (auto made = make_log_directory(where, partitions_directory(service)); !made) return made;
  return replace_file(where, count_file(service),
                      std::string{format_word} + std::to_string(partitions_format_version) + "\n" +
                          std::to_string(count) + "\n");
}

result<bool> exists(disk& where, const std::string& path) {
  auto opened = where.open(path, open_mode::read);
  if (opened) return true;
  if (opened.error().code == errc::not_found) return false;
  return opened.error();
}

}  // namespace

result<std::uint32_t> partitions_in(disk& where, const std::string& directory) {
  auto read = read_count(where, count_file(directory));
  if (!read) return read.error();
  if (*read) return **read;
  auto standing = exists(where, directory + "/standing");
  if (!standing) return standing.error();
  auto log = where.list(directory + "/log");
  if (!log) return log.error();
  return *standing || !log->empty() ? 1u : 0u;
}

std::string log_directory(const std::string& service, const partition_id& of) {
  if (of.only()) return service + "/log";
  return partitions_directory(service) + "/" + std::to_string(of.index) + "/log";
}

result<std::vector<std::string>> loss_directories(disk& where, const std::string& service) {
  auto read = read_count(where, count_file(service));
  if (!read) return read.error();
  if (!*read) {
    const auto only = service + "/losses";
    auto has = partitions_in(where, service);
    if (!has) return has.error();
    auto journal = where.list(only);
    if (!journal) return journal.error();
    return *has == 0 && journal->empty() ? std::vector<std::string>{} : std::vector{only};
  }
  std::vector<std::string> all;
  for (std::uint32_t i = 0; i < **read; ++i)
    all.push_back(partitions_directory(service) + "/" + std::to_string(i) + "/losses");
  return all;
}

status claim_partitions(disk& where, const std::string& service, std::uint32_t count,
                        const std::string& directory) {
  const auto& files = directory.empty() ? service : directory;
  auto was = partitions_in(where, files);
  if (!was) return was.error();
  if (*was == count) return done{};
  if (*was != 0)
    return failure{errc::invalid_config, "the data directory holds " + service + " in " +
                                             shown(*was) + ", and the configuration has " +
                                             std::to_string(count) +
                                             ": the number never changes; set service." + service +
                                             ".partitions = " + std::to_string(*was) +
                                             ", or begin with empty data directories on all nodes"};
  return count == 1 ? status{done{}} : write_count(where, files, count);
}

}  // namespace us
