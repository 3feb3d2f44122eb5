package config

func budgetSettings() []setting { return nil }
