foreach(folder cli auction balance chat counter guard kv lab orders tags throttle)
  add_subdirectory(${folder})
endforeach()
